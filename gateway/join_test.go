package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

func wantAnswer(t *testing.T, api *gateway.API, verb, path, body string, status int, text string) {
	t.Helper()
	response := httptest.NewRecorder()
	api.ServeHTTP(response, httptest.NewRequest(verb, path, strings.NewReader(body)))
	if response.Code != status || !strings.Contains(response.Body.String(), text) {
		t.Errorf("%s %s: %d %s; want %d with %q", verb, path, response.Code, response.Body, status, text)
	}
}

func sandboxOf(t *testing.T) *entity.Sandbox {
	s := entity.NewStrictSandbox()
	t.Cleanup(s.Close)
	return s
}

func TestJoinBindsRoutesToDeclarations(t *testing.T) {
	said := entity.NewStream[string]("said")
	doubles := workflow.New("double", func(w workflow.Ctx, n int) (int, error) {
		return workflow.Step(w, "say", func(ctx context.Context) (int, error) { return 2 * n, said.Write(ctx, "hi") })
	})
	api := gateway.New(func(r *http.Request, _ gateway.Call) error {
		_, err := Items(r.Context(), Carts, "ann", entity.None{}) // the request carries the node
		return err
	})
	gateway.Put(api, "/carts/{id}/items/{item}", Carts, Adjust, gateway.FromPath("item"))
	gateway.Status(api, "/doubles/{id}", doubles, func(_ workflow.Run, n int) int { return n }, gateway.AuthorizeOnce())
	gateway.Run(api, "/doubles/{id}", doubles)
	gateway.Stream(api, "/doubles/{id}/said", doubles, said, gateway.AuthorizeOnce())
	if _, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, api, Carts, said, doubles); err != nil {
		t.Fatal(err)
	}
	gateway.Get(api, "/carts/{id}", Carts, Items, gateway.AuthorizeOnce()) // a later route is bound at once

	wantAnswer(t, api, "PUT", "/carts/ann/items/tea", `{"quantity":2}`, 200, "{}")
	wantAnswer(t, api, "GET", "/carts/ann", "", 200, `{"tea":2}`)
	wantAnswer(t, api, "POST", "/doubles/d", "21", 200, "42")
	wantAnswer(t, api, "GET", "/doubles/d/said", "", 200, `data: "hi"`)

	if _, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, Carts, api); err == nil || !strings.Contains(err.Error(), "another node") {
		t.Errorf("a second node's Join: %v; want a refusal", err)
	}
}

func TestAnAPIWithUnboundRoutesDoesNotServe(t *testing.T) {
	idle := workflow.New("idle", func(workflow.Ctx, int) (int, error) { return 0, nil })
	for name, add := range map[string]func(*gateway.API){
		"type":     func(api *gateway.API) { gateway.Get(api, "/things/{id}", Carts, Items) },
		"workflow": func(api *gateway.API) { gateway.Start(api, "/things/{id}", idle) },
		"stream":   func(api *gateway.API) { gateway.Stream(api, "/things/{id}", idle, entity.NewStream[int]("s")) },
	} {
		t.Run(name, func(t *testing.T) {
			api, log := gateway.New(gateway.AllowAll), new(strings.Builder)
			api.Log = slog.New(slog.NewTextHandler(log, nil))
			add(api)
			wantAnswer(t, api, "GET", "/things/a", "", 500, "logged")
			if !strings.Contains(log.String(), "pass the API to entity.Join") {
				t.Errorf("the log lacks the remedy: %s", log)
			}
			_, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, api)
			if !errors.Is(err, entity.ErrNotJoined) || !strings.Contains(err.Error(), "/things/{id}") {
				t.Errorf("Join: %v; want ErrNotJoined with the route", err)
			}
			wantAnswer(t, api, "GET", "/things/a", "", 500, "logged")
		})
	}
}

func TestAQueryIsAuthorizedValidatedAndDescribed(t *testing.T) {
	const errGone, errOdd = entity.Error("gone"), entity.Error("odd")
	api := gateway.Authenticated(func(_ *http.Request, call gateway.Call) (User, error) {
		if call.Type != "query" || !strings.HasPrefix(call.Method, "/top") || call.ID == "secret" {
			return User{}, gateway.ErrForbidden
		}
		return User{Name: "ann"}, nil
	})
	api.Log = slog.New(slog.DiscardHandler)
	top := func(ctx context.Context, id string, q Top) (string, error) {
		user, _ := entity.Caller[User](ctx)
		failures := map[string]error{
			"gone": errGone, "odd": fmt.Errorf("row 7: %w", errOdd), "down": errors.New("password"),
			"busy": entity.ErrTemporary, "slow": context.DeadlineExceeded,
		}
		return fmt.Sprint(user.Name, ":", id, ":", q.Limit, ":", entity.Get[string](ctx)), failures[id]
	}
	gateway.Query(api, "/top", top)
	gateway.Query(api, "/top/{shop}", top, gateway.OnError(errGone, http.StatusGone))
	sandbox := sandboxOf(t)
	entity.Provide(sandbox, "db")
	if _, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, api); err != nil {
		t.Fatal(err)
	}

	wantAnswer(t, api, "GET", "/top?limit=1", "", 200, "ann::1:db")
	wantAnswer(t, api, "GET", "/top/oslo?limit=2", "", 200, "ann:oslo:2:db")
	wantAnswer(t, api, "GET", "/top/oslo?limit=0", "", 400, "limit")
	wantAnswer(t, api, "GET", "/top/secret?limit=1", "", 403, "forbidden")
	wantAnswer(t, api, "GET", "/top/gone?limit=1", "", 410, `"detail":"gone"`)
	wantAnswer(t, api, "GET", "/top/odd?limit=1", "", 422, `"detail":"odd"`)
	for _, id := range []string{"down", "busy", "slow"} {
		wantAnswer(t, api, "GET", "/top/"+id+"?limit=1", "", 503, `"detail":"the request had no effect; repeat it"`)
	}
	wantAnswer(t, api, "GET", "/openapi.json", "", 200, `"query.top.shop"`)
}

func TestAnEntityTypeCannotPassForAQuery(t *testing.T) {
	queries := entity.InMemory[int]("query")
	read := entity.View(queries, "read", func(n *int, _ entity.None) (int, error) { return *n, nil })
	api := gateway.New(gateway.AllowAll)
	gateway.Query(api, "/top", func(context.Context, string, entity.None) (int, error) { return 0, nil })
	gateway.Get(api, "/queries/{id}", queries, read)
	if _, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, queries, api); !strings.Contains(fmt.Sprint(err), "separate APIs") {
		t.Errorf("Join: %v; want a refusal of the route", err)
	}
}

func TestJoinListsEveryInvalidRoute(t *testing.T) {
	api := gateway.New(func(*http.Request, gateway.Call) error { return nil })
	api.Log = slog.New(slog.DiscardHandler)
	gateway.Get(api, "/first/{id}", Carts, Items)
	gateway.Get(api, "/valid/{id}", Carts, Items, gateway.Reauthorize())
	gateway.Get(api, "/second/{id}", Carts, Items)
	_, err := entity.Join(t.Context(), sandboxOf(t), entity.Sharding{}, api, Carts)
	for text, want := range map[string]bool{"/first/": true, "/valid/": false, "/second/": true, "gateway.Reauthorize()": true} {
		if strings.Contains(fmt.Sprint(err), text) != want {
			t.Errorf("Join: %v; want it to contain %q: %v", err, text, want)
		}
	}
	wantAnswer(t, api, "GET", "/valid/a", "", 500, "logged")
}
