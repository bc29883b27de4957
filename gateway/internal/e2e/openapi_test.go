package e2e

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/google/uuid"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Tree struct {
		Name     string  `json:"name" jsonschema:"of the node"`
		Children []*Tree `json:"children,omitempty"`
	}
	base struct {
		Shadowed int
		Promoted bool
	}
	Optional      struct{ Extra int }
	Page[T any]   struct{ Items []T }
	Colour        string
	Problem       struct{ Text string }
	Run           struct{ Miles uint8 }
	ColourRequest struct {
		Colour Colour   `json:"colour"`
		Amount Amount   `json:"amount"`
		Codes  []string `json:"codes,omitempty" jsonschema:"maxItems=2,minLength=1"`
	}

	// Kinds has the types whose JSON is easy to describe wrongly.
	Kinds struct {
		base
		*Optional
		Shadowed string
		Hidden   int    `json:"-"`
		Big      int64  `json:"big,string"`
		Small    *uint8 `json:"small,string"`
		Bytes    []byte
		Pair     [2]float64
		ByNumber map[int]string
		ID       uuid.UUID
		Address  *netip.Addr
		At       time.Time
		Raw      *json.RawMessage
		Own      *big.Int
		Any      any
		Level    []slog.Level
		Tree     *Tree
		Colour   *Colour
		Page     Page[Amount]
		Problem  Problem
		Mine     Run
		Run      workflow.Run
	}
)

func (Colour) Enum() []Colour { return []Colour{"red", "green"} }

var (
	paint = entity.Method(Wallets, "paint", func(*Wallet, entity.Ctx, ColourRequest) (entity.None, error) { return entity.None{}, nil })
	total = entity.View(Wallets, "total", func(w *Wallet, _ entity.None) (Amount, error) { return Amount(*w), nil })
	idle  = workflow.New("idle", func(w workflow.Ctx, _ entity.None) (int, error) {
		w.SetProgress(map[string]int{"votes": 1})
		return 0, workflow.Sleep(w, "sleep", time.Hour)
	})
)

func fullKinds(run workflow.Run, _ int) Kinds {
	return Kinds{
		Optional: &Optional{2}, Big: 1 << 62, Small: new(uint8(7)), Bytes: []byte("bytes"), ByNumber: map[int]string{-1: "é"},
		Address: new(netip.IPv6Loopback()), Raw: new(json.RawMessage(`{"a":[1]}`)), Own: big.NewInt(1), Any: 1, Level: []slog.Level{slog.LevelWarn},
		Tree: &Tree{"root", []*Tree{{Name: "leaf"}, nil}}, Colour: new(Colour("red")), Page: Page[Amount]{[]Amount{{1}}}, Run: run,
	}
}

func routes(wallets *entity.Client[Wallet], runs *workflow.Runs[entity.None, int]) *gateway.API {
	api := gateway.New(gateway.AllowAll)
	api.Security = []gateway.SecurityScheme{gateway.BearerAuth(), gateway.HeaderAuth("X-API-Key")}
	gateway.Post(api, "/wallets/{id}/add", wallets, Add)
	gateway.Post(api, "/wallets/{id}/paint", wallets, paint, gateway.Name("walletAdd"), gateway.Summary("Paints."), gateway.Security(gateway.CookieAuth("session")))
	gateway.Get(api, "/wallets/{id}", wallets, total, gateway.Security())
	gateway.Status(api, "/full/{id}", runs, fullKinds)
	gateway.Status(api, "/zero/{id}", runs, func(workflow.Run, int) (zero Kinds) { return zero })
	gateway.Run(api, "/tenants/{tenant}/runs", runs, gateway.Name("run"))
	gateway.Cancel(api, "/tenants/{tenant}/runs/{id}/cancel", runs, gateway.IDFrom(func(r *http.Request, _ entity.None) string {
		return entity.JoinID(r.PathValue("tenant"), r.PathValue("id"))
	}))
	return api
}

func get(t *testing.T, api *gateway.API, path string) (body map[string]any) {
	t.Helper()
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	return body
}

// at follows names that are separated by spaces.
func at(v any, names string) any {
	for name := range strings.FieldsSeq(names) {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return v
}

func onRoutes(t *testing.T, test func(*testing.T, *gateway.API, *workflow.Runs[entity.None, int])) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		runs := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[entity.None, int], error) { return idle.Join(n) },
			func(_ int, c *troupe.Config) { c.Store = store.NewMemory() }).App(0)
		test(t, routes(nil, runs), runs)
	})
}

func TestResultsFitTheDocument(t *testing.T) {
	onRoutes(t, func(t *testing.T, api *gateway.API, runs *workflow.Runs[entity.None, int]) {
		check(runs.Start(t.Context(), "a", entity.None{}))
		time.Sleep(time.Minute)
		check(runs.Terminate(t.Context(), "a", "fraud"))

		data, err := json.Marshal(map[string]any{"$ref": "#/$defs/Kinds", "$defs": at(get(t, api, "/openapi.json"), "components schemas")})
		check(err)
		var root jsonschema.Schema
		check(json.Unmarshal([]byte(strings.ReplaceAll(string(data), "components/schemas", "$defs")), &root))
		schema, err := root.Resolve(nil)
		check(err)
		for _, path := range []string{"/zero/a", "/full/a"} {
			body := get(t, api, path)
			body["added later"] = true
			if err := schema.Validate(body); err != nil {
				t.Errorf("%s: %v", path, err)
			}
			body["Tree"] = map[string]any{"name": "root", "children": []any{map[string]any{"name": 1}}}
			if schema.Validate(body) == nil {
				t.Errorf("%s: the schema does not describe the levels of a recursive type", path)
			}
		}
		if at(get(t, api, "/full/a"), "Run progress votes") != 1.0 || root.Defs["WorkflowRun"].Properties["progress"] == nil {
			t.Error("the run or its schema lacks the progress")
		}
	})
}

func TestTheDocumentSuitsGenerators(t *testing.T) {
	onRoutes(t, func(t *testing.T, api *gateway.API, _ *workflow.Runs[entity.None, int]) {
		document := get(t, api, "/openapi.json")
		const amount, kinds = `{"schema":{"$ref":"#/components/schemas/Amount"}}`, "components schemas Kinds properties "
		for names, text := range map[string]string{
			"paths /wallets/{id}/add post requestBody content":        `{"application/json":` + amount + `}`,
			"paths /wallets/{id}/add post responses 200 content":      `{"application/json":` + amount + `}`,
			"paths /wallets/{id}/add post responses 202":              `null`,
			"paths /wallets/{id} get responses 200 content":           `{"application/json":` + amount + `,"text/event-stream":` + amount + `}`,
			"paths /wallets/{id}/paint post operationId":              `"walletAdd"`,
			"paths /wallets/{id}/paint post summary":                  `"Paints."`,
			"paths /wallets/{id}/add post operationId":                `"wallet.add#2"`,
			"paths /wallets/{id}/add post security":                   `[{"bearerAuth":[]},{"headerXAPIKey":[]}]`,
			"paths /wallets/{id}/paint post security":                 `[{"cookieSession":[]}]`,
			"paths /wallets/{id} get security":                        `[]`,
			"components securitySchemes bearerAuth":                   `{"type":"http","scheme":"bearer"}`,
			"components securitySchemes cookieSession":                `{"type":"apiKey","in":"cookie","name":"session"}`,
			"components schemas Amount":                               `{"type":"object","properties":{"cents":{"type":"integer","format":"int64"}},"required":["cents"]}`,
			"components schemas Colour":                               `{"type":"string","enum":["red","green"]}`,
			"components schemas ColourRequest additionalProperties":   `false`,
			"components schemas ColourRequest properties codes":       `{"type":["array","null"],"maxItems":2,"items":{"type":"string","minLength":1}}`,
			"components schemas Problem properties code type":         `"string"`,
			"components schemas Tree properties name description":     `"of the node"`,
			"components schemas PageAmount properties Items items":    `{"$ref":"#/components/schemas/Amount"}`,
			"components schemas E2eRun properties Miles":              `{"type":"integer","format":"int32","minimum":0,"maximum":255}`,
			"components schemas E2eProblem properties Text":           `{"type":"string"}`,
			"components schemas WorkflowRun properties progress":      `{}`,
			"components schemas Tree properties children items anyOf": `[{"$ref":"#/components/schemas/Tree"},{"type":"null"}]`,

			"paths /tenants/{tenant}/runs post responses 200 content application/json schema type": `"integer"`,
			"paths /tenants/{tenant}/runs post responses 202 content":                              `null`,
			"paths /tenants/{tenant}/runs post responses 202 headers Location schema":              `{"type":"string"}`,
			"paths /tenants/{tenant}/runs post responses 409 description":                          `"The request conflicts with the run."`,
			"paths /tenants/{tenant}/runs/{id}/cancel post requestBody":                            `null`,

			kinds + "ID":    `{"type":"string","format":"uuid"}`,
			kinds + "At":    `{"type":"string","format":"date-time"}`,
			kinds + "Own":   `{}`,
			kinds + "small": `{"type":["string","null"]}`,
		} {
			var want any
			check(json.Unmarshal([]byte(text), &want))
			if got := at(document, names); !reflect.DeepEqual(got, want) {
				t.Errorf("%s is %v, want %s", names, got, text)
			}
		}
		names := slices.Sorted(maps.Keys(at(document, "components schemas").(map[string]any)))
		if slices.Contains(names, "Run") || !slices.Contains(names, "Empty") {
			t.Errorf("the schemas are %s", names)
		}
	})
}

func TestANameMustBeValidAndUnique(t *testing.T) {
	for name, want := range map[string]string{"": "begins with a letter", "a b": "begins with a letter", "add_money": "that of POST /a/{id}"} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("%q: got the panic %s, want %s", name, got, want)
				}
			}()
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/a/{id}", nil, Add, gateway.Name("addMoney"))
			gateway.Post(api, "/b/{id}", nil, Add, gateway.Name(name))
		}()
	}
}
