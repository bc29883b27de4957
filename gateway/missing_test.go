package gateway_test

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func wantResponse(t *testing.T, api *gateway.API, request, body string, status int, text string) {
	t.Helper()
	verb, path, _ := strings.Cut(request, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), verb, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	api.ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s: got %d %s, want %d with %s", request, w.Code, w.Body, status, text)
	}
}

func TestMissingEntityIs404(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		players := entity.Stored[int]("player")
		add := func(score *int, _ entity.Ctx, n int) (int, error) { *score += n; return *score, nil }
		register, earn := entity.Method(players, "register", add).Creates(), entity.Method(players, "earn", add)
		score := entity.View(players, "score", func(score *int, _ entity.None) (int, error) { return *score, nil })
		give := entity.Method(players, "give", func(_ *int, c entity.Ctx, to string) (int, error) {
			return earn(entity.Repeatable(c), players.On(c), to, 1)
		})
		gifts := workflow.New("gift", func(w workflow.Ctx, to string) (int, error) {
			if w.ID() == "nested" {
				return workflow.Call(w, "give", give, "ann", to)
			}
			return workflow.Call(w, "earn", earn, to, 1)
		})
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		ctx, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, players, gifts)
		if err != nil {
			t.Fatal(err)
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Put(api, "/players/{id}", players.From(ctx), register)
		gateway.Get(api, "/players/{id}", players.From(ctx), score)
		gateway.Post(api, "/players/{id}/earn", players.From(ctx), earn)
		gateway.Post(api, "/players/{id}/give", players.From(ctx), give)
		gateway.Status(api, "/gifts/{id}", gifts.From(ctx), func(_ workflow.Run, n int) int { return n })
		gateway.Run(api, "/gifts/{id}", gifts.From(ctx))

		wantResponse(t, api, "POST /players/ann/earn", "1", 404, "not-found")
		wantResponse(t, api, "GET /players/ann", "", 404, "not-found")
		wantResponse(t, api, "PUT /players/ann", "5", 200, "5")
		wantResponse(t, api, "POST /players/ann/earn", "1", 200, "6")
		wantResponse(t, api, "POST /players/ann/give", `"bob"`, 422, "another entity")
		wantResponse(t, api, "POST /gifts/1", `"bob"`, 422, "run-failed")
		wantResponse(t, api, "POST /gifts/2", `"eve"`, 422, "an entity that the run needs was not found")
		wantResponse(t, api, "POST /gifts/nested", `"eve"`, 422, "an entity that the run needs was not found")
	})
}

func TestAnInvalidIDInANestedCallIs400(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		players := entity.Stored[int]("player")
		earn := entity.Method(players, "earn", func(score *int, _ entity.Ctx, n int) (int, error) { *score += n; return *score, nil })
		give := func(_ *int, c entity.Ctx, to string) (int, error) {
			return earn(entity.Repeatable(c), players.On(c), to, 1)
		}
		ops := map[string]entity.Op[int, string, int]{
			"call": entity.Method(players, "call", give),
			"long": entity.Method(players, "long", func(_ *int, c entity.Ctx, _ string) (int, error) {
				return give(nil, c, strings.Repeat("x", shard.MaxID+1))
			}),
			"unwrapped": entity.Method(players, "unwrapped", func(_ *int, c entity.Ctx, to string) (int, error) {
				_, err := give(nil, c, to)
				return 0, errors.New(err.Error())
			}),
			"send": entity.Method(players, "send", func(_ *int, c entity.Ctx, to string) (int, error) { return 0, earn.Send(c, players.On(c), to, 1) }),
		}
		relay := entity.Method(players, "relay", func(_ *int, c entity.Ctx, to string) (int, error) {
			return ops["call"](entity.Repeatable(c), players.On(c), "bob", to)
		})
		ops["relay"] = relay
		uncertain := entity.Method(players, "uncertain", func(_ *int, c entity.Ctx, to string) (int, error) {
			_, err := give(nil, c, to)
			return 0, errors.Join(err, store.ErrUnknown)
		})
		transaction := entity.Transaction(players, "transaction", give)
		db := store.NewMemory()
		c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) { return players.Join(n) }, func(_ int, c *troupe.Config) { c.Store = db })
		for node := range 2 {
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/uncertain/{id}", c.App(node), uncertain)
			gateway.Post(api, "/transaction/{id}", c.App(node), transaction)
			for name, op := range ops {
				gateway.Post(api, "/"+name+"/{id}", c.App(node), op)
			}
			for name := range ops {
				wantResponse(t, api, "POST /"+name+"/ann", `""`, 400, "invalid")
			}
			wantResponse(t, api, "POST /transaction/ann", `""`, 422, "rejected")
			wantResponse(t, api, "POST /uncertain/ann", `""`, 504, "outcome-unknown")
		}
	})
}
