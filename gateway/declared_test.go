//go:build full || acceptance

package gateway_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type gear uint8

func (gear) Enum() []gear { return []gear{1, 2} }

type optional[T any] struct{ Value T }

func (o *optional[T]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &o.Value) }

type street struct {
	Name string `jsonschema:"minLength=1"`
}

type streets []struct{ Main *street }

func (s *streets) UnmarshalJSON([]byte) error { return nil }

type bicycle struct {
	Name   string         `json:"name,omitempty" jsonschema:"The name, in short,minLength=2"`
	Owner  string         `json:"owner,omitempty" jsonschema:"required"`
	Gears  []gear         `json:"gears,omitempty"`
	Paint  map[colour]int `json:"paint,omitempty"`
	Teeth  map[gear]int   `json:"teeth,omitempty"`
	Prices []int          `json:"prices,omitempty"`
	Sold   *time.Time     `json:"sold,omitempty"`
	Fixed  []*time.Time   `json:"fixed,omitempty"`
}

type unenforced struct {
	Home    optional[street]
	Paint   optional[map[colour]int]
	Route   streets
	Remarks string `jsonschema:"Any text; maxLength=9"`
	Prose   string `jsonschema:"The format, if any, required by law"`
}

var (
	bicycles    = entity.Stored[int]("bicycle")
	saveBicycle = entity.Method(bicycles, "save", func(_ *int, _ entity.Ctx, b bicycle) (string, error) {
		return fmt.Sprintf("%d %d %v %v", b.Gears, b.Prices, b.Sold, b.Fixed), nil
	})
	saveUnenforced = entity.Method(bicycles, "unenforced", func(*int, entity.Ctx, unenforced) (int, error) { return 0, nil })

	errRegistered = wire.RegisterError("gateway_test.registered", errors.New("registered"))
)

func TestDeclaredChecksAreEnforcedAndValuesKept(t *testing.T) {
	onCluster(t, 1, setup{}, func(_ *testing.T, c *troupetest.Cluster[*server]) {
		client, err := bicycles.Join(c.Node(0))
		check(err)
		s := c.App(0)
		gateway.Post(s.API, "/bicycles/{id}", client, saveBicycle)
		s.want(400, `"owner" is missing`, "POST /bicycles/a", `{}`)
		for fields, detail := range map[string]string{
			`"name":"a"`:         "at /name: expected at least 2",
			`"gears":[9]`:        "at /gears/0: expected one of",
			`"gears":"CQ=="`:     "at /gears: expected array",
			`"paint":{"blue":1}`: `the key "blue"`,
			`"teeth":{"9":1}`:    `the key "9"`,
			`"prices":[1e-1]`:    "at /prices/0: expected integer",
			`"prices":[1e19]`:    "at /prices/0",
			`"prices":[1e999]`:   "at /prices/0",
		} {
			s.want(400, detail, "POST /bicycles/a", `{"owner":"",`+fields+`}`)
		}
		const zero, printed = `"0001-01-01T00:00:00Z"`, "0001-01-01 00:00:00 +0000 UTC"
		for fields, want := range map[string]string{
			`"gears":[1],"paint":{"red":1},"teeth":{"2":1}`: "[1] [] <nil> []",
			`"gears":"AQ=="`:                                  "[1] [] <nil> []",
			`"prices":[1e3,5.0,-1.5E+1,100e-2]`:               "[] [1000 5 -15 1] <nil> []",
			`"sold":` + zero + `,"fixed":[null,` + zero + `]`: "[] [] " + printed + " [<nil> " + printed + "]",
		} {
			text, err := json.Marshal(want)
			check(err)
			s.want(200, string(text), "POST /bicycles/a", `{"owner":"",`+fields+`}`)
		}

		response := s.open("GET /openapi.json", "")
		defer response.Body.Close()
		data, err := io.ReadAll(response.Body)
		check(err)
		// A client that was generated from a closed list of statuses would refuse a new one.
		for text, want := range map[string]bool{`"The name, in short"`: true, `"stalled"`: false, `"compensation"`: false} {
			if got := strings.Contains(string(data), text); got != want {
				s.t.Errorf("the document has %s: %v, want %v", text, got, want)
			}
		}
	})
}

// panicOf returns the text of the panic with which a new API refuses some routes, or "<nil>".
func panicOf(add func(*gateway.API)) (text string) {
	defer func() { text = fmt.Sprint(recover()) }()
	add(gateway.New(gateway.AllowAll))
	return ""
}

type deposit struct {
	Misspelt  int    `json:"misspelt" jsonschema:"min=1"`
	Described int    `json:"described" jsonschema:"The amount,positive=true"`
	InProse   int    `json:"inProse" jsonschema:"The amount; min=1"`
	Mistyped  int    `json:"mistyped" jsonschema:"minLength=1"`
	Host      string `json:"host" jsonschema:"format=hostname"`
	Pattern   string `json:"pattern" jsonschema:"pattern=("`
}

var (
	saveDeposit  = entity.Method(bicycles, "deposit", func(*int, entity.Ctx, []*deposit) (int, error) { return 0, nil })
	quoteDeposit = entity.View(bicycles, "quote", func(*int, deposit) (int, error) { return 0, nil })
	lastDeposit  = entity.View(bicycles, "last", func(*int, entity.None) (deposit, error) { return deposit{}, nil })
)

func TestACheckThatIsNotEnforcedRefusesItsRoute(t *testing.T) {
	box := entity.NewStrictSandbox()
	defer box.Close()
	client, err := bicycles.In(box)
	check(err)
	inDeposit := []string{"deposit.Misspelt: min=1", "deposit.Described", "deposit.InProse", "deposit.Mistyped", "deposit.Host", "deposit.Pattern", "Unchecked"}
	for name, c := range map[string]struct {
		add  func(*gateway.API)
		want []string
	}{
		"a body":  {func(a *gateway.API) { gateway.Post(a, "/b/{id}", client, saveDeposit) }, inDeposit},
		"a query": {func(a *gateway.API) { gateway.Get(a, "/b/{id}", client, quoteDeposit) }, inDeposit},
		"a socket": {func(a *gateway.API) {
			gateway.Socket(a, "/b/{id}", client, []entity.Operation[int]{saveDeposit})
		}, inDeposit},
		"types that decode themselves": {
			func(a *gateway.API) { gateway.Post(a, "/b/{id}", client, saveUnenforced) },
			[]string{"optional[", "colour.Enum", "gateway_test.streets", "unenforced.Remarks"},
		},
		"a result": {func(a *gateway.API) { gateway.Get(a, "/b/{id}", client, lastDeposit) }, []string{"<nil>"}},
		"only enforced checks": {func(a *gateway.API) {
			gateway.Post(a, "/b", client, saveBicycle, gateway.FixedID("a"), gateway.OnError(errLocked, 409), gateway.OnError(errRegistered, 409))
		}, []string{"<nil>"}},
	} {
		got := panicOf(c.add)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got the panic %s, want %s", name, got, want)
			}
		}
	}
}

type annotated struct {
	Password string `jsonschema:"format=password,writeOnly=true"`
	Count    *int64 `jsonschema:"format=int64,minimum=1,nullable"`
	Token    []byte `jsonschema:"format=byte"`
}

func TestAnAnnotationDoesNotRefuseItsRoute(t *testing.T) {
	method := entity.Method(entity.Stored[int]("user"), "login", func(*int, entity.Ctx, annotated) (int, error) { return 0, nil })
	if got := panicOf(func(a *gateway.API) { gateway.Post(a, "/users/{id}", nil, method) }); got != "<nil>" {
		t.Error(got)
	}
}

func TestOneWildcardDoesNotReachAJoinedID(t *testing.T) {
	onCluster(t, 1, setup{}, func(_ *testing.T, c *troupetest.Cluster[*server]) {
		client, err := bicycles.Join(c.Node(0))
		check(err)
		s := c.App(0)
		gateway.Post(s.API, "/bicycles/{id}", client, saveBicycle, gateway.IDFrom(func(r *http.Request, _ bicycle) string { return r.PathValue("id") }))
		gateway.Post(s.API, "/teams/{team}/bicycles/{id}", client, saveBicycle)
		const saved = `"[] [] \u003cnil\u003e []"`
		s.want(200, saved, "POST /teams/acme/bicycles/red", `{"owner":""}`)
		s.want(200, saved, "POST /bicycles/red", `{"owner":""}`)
		s.want(400, "several wildcards", "POST /bicycles/acme%2Fred", `{"owner":""}`)
	})
}

func TestAWildcardThatMisleadsRefusesItsRoute(t *testing.T) {
	for _, c := range []struct {
		first, second, want string
		options             []gateway.Option
	}{
		{first: "/carts/{id}", second: "/carts/{id}/items/{item}", want: "FromPath"},
		{first: "/carts/{id}/items/{item}", second: "/carts/{id}", want: "FromPath"},
		{first: "/carts/{id}/items/{item}", second: "/tenants/{tenant}/carts/{id}", want: "in another order"},
		{first: "/carts/{id}", second: "/tenants/{tenant}/budget", want: "IDFrom", options: []gateway.Option{gateway.FixedID("a")}},
		{first: "/carts/{id}", second: "/baskets/{name}", want: "<nil>"},
	} {
		got := panicOf(func(a *gateway.API) {
			gateway.Post(a, c.first, nil, saveBicycle)
			gateway.Put(a, c.second, nil, saveBicycle, c.options...)
		})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s and %s: got the panic %s, want %s", c.first, c.second, got, c.want)
		}
	}
}
