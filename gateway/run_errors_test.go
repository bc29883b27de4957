//go:build full || acceptance

package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// runtimeErrors returns the texts of the constant errors that the runtime's sources declare.
func runtimeErrors(t *testing.T) (texts []string) {
	constant := regexp.MustCompile(`Error\("((?:workflow|entity|persist|deliver|shard|store|transport|wire|actor): [^"]*)"`)
	root := os.DirFS("..")
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasPrefix(path, "bin/") || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, path)
		for _, m := range constant.FindAllSubmatch(source, -1) {
			texts = append(texts, string(m[1]))
		}
		return err
	})
	if err != nil || len(texts) == 0 {
		t.Fatalf("found %d errors: %v", len(texts), err)
	}
	return texts
}

func TestTheListOfTheRuntimesErrorsIsComplete(t *testing.T) {
	const file = "internal/workflows/runlog/runtime_errors.txt"
	listed, err := os.ReadFile("../" + file)
	for _, text := range runtimeErrors(t) {
		if !strings.Contains(string(listed), text) {
			t.Fatalf("add the line %q to %s (%v)", text, file, err)
		}
	}
}

func TestAFailedRunShowsTheApplicationsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		runs, err := workflow.New("ship", func(w workflow.Ctx, text string) (string, error) {
			if w.ID() == "late" {
				return "", fmt.Errorf("%w: %w", workflow.ErrTimeout, entity.Error(text))
			}
			return "", entity.Error(text)
		}).In(sandbox)
		if err != nil {
			t.Fatal(err)
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Status(api, "/runs/{id}", runs, func(_ workflow.Run, result string) string { return result })
		gateway.Run(api, "/runs/{id}", runs)
		for id, text := range map[string]string{"a": "store: closed today", "b": "transport: no truck", "late": "not approved", "own": "store: outcome unknown"} {
			w := httptest.NewRecorder()
			api.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/runs/"+id, strings.NewReader(strconv.Quote(text))))
			if want := id != "own"; w.Code != 422 || strings.Contains(w.Body.String(), text) != want {
				t.Errorf("%q: got %d %s; want 422, with the text: %v", text, w.Code, w.Body, want)
			}
		}
	})
}

func TestTheRejectionOfARunHasNoInternalText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const errJammed = entity.Error("the lock is jammed")
		causes := map[string]error{
			"rejected": fmt.Errorf("lock-7.internal: %w", errJammed),
			"offline":  errors.New("dial lock-7.internal: no answer"),
			"runtime":  fmt.Errorf("lock-7.internal: %w", entity.ErrNotFound),
		}
		rentals := workflow.New("rental", func(w workflow.Ctx, _ entity.None) (int, error) {
			return workflow.Step(w, "unlock", func(context.Context) (int, error) { return 0, causes[w.ID()] }, entity.Attempts(1))
		})
		api := gateway.New(gateway.AllowAll)
		gateway.Status(api, "/rentals/{id}", rentals, func(run workflow.Run, _ int) []string { return []string{string(run.Status), run.Rejection} })
		gateway.Run(api, "/rentals/{id}", rentals)
		if _, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, api, rentals); err != nil {
			t.Fatal(err)
		}
		for id, want := range map[string]string{"rejected": string(errJammed), "offline": "", "runtime": ""} {
			wantAnswer(t, api, "POST", "/rentals/"+id, "", 422, want)
			wantAnswer(t, api, "GET", "/rentals/"+id, "", 200, fmt.Sprintf(`["failed",%q]`, want))
		}
	})
}

func TestACallWithAnEmptyIDSaysSo(t *testing.T) {
	orders := workflow.New("order", func(w workflow.Ctx, cart string) (entity.None, error) {
		return workflow.Call(w, "reserve", Adjust, cart, Line{})
	})
	ctx, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, Carts, orders)
	if err = errors.Join(err, orders.Start(ctx, "o", "")); err != nil {
		t.Fatal(err)
	}
	_, err = orders.Result(ctx, "o")
	const want = `step "reserve": the ID of the entity that it calls is empty`
	if !errors.Is(err, store.ErrBadArgument) || !strings.HasSuffix(err.Error(), want) || strings.Contains(err.Error(), "store") {
		t.Errorf("got %v; want ErrBadArgument with the text %q", err, want)
	}
}
