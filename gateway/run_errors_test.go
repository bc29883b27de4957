//go:build full || acceptance

package gateway_test

import (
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
	listed, err := os.ReadFile("runtime_errors.txt")
	for _, text := range runtimeErrors(t) {
		if !strings.Contains(string(listed), text) {
			t.Fatalf("add the line %q to runtime_errors.txt (%v)", text, err)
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
