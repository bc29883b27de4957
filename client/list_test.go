package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Invoice struct {
	Customer string `json:"customer"`
	Number   int    `json:"number"`
}

// serveInvoices starts a service whose customer ann has the invoices 1 to 5, and whose customer 7 has 6 and 7.
func serveInvoices(authorize func(*http.Request, gateway.Call) error) (c *client.Client, stop func()) {
	Invoices := entity.Stored[Invoice]("invoice")
	Issue := entity.Method(Invoices, "issue", func(i *Invoice, _ entity.Ctx, next Invoice) (entity.None, error) {
		*i = next
		return entity.None{}, nil
	})
	ByCustomer := entity.NewIndex(Invoices, "customer", func(i *Invoice) ([]entity.IndexKey, Invoice) {
		return []entity.IndexKey{{i.Customer, time.Date(2027, 1, i.Number, 0, 0, 0, 0, time.UTC)}}, *i
	})
	ByNumber := entity.NewIndex(Invoices, "number", func(i *Invoice) ([]entity.IndexKey, Invoice) {
		return []entity.IndexKey{{i.Number%2 == 0, i.Number}}, *i
	}).Unique()
	sandbox := entity.NewStrictSandbox()
	invoices, err := Invoices.In(sandbox)
	for n, customer := range strings.Fields("ann ann ann ann ann 7 7") {
		_, failed := Issue(context.Background(), invoices, fmt.Sprint("i", n+1), Invoice{customer, n + 1})
		err = errors.Join(err, failed)
	}
	if err != nil {
		panic(err)
	}
	api := gateway.New(authorize)
	gateway.Put(api, "/invoices/{id}", invoices, Issue)
	gateway.List(api, "/customers/{c}/invoices", invoices, ByCustomer)
	gateway.List(api, "/invoices", invoices, ByCustomer)
	gateway.List(api, "/mine", invoices, ByCustomer, gateway.IDFrom(func(*http.Request, entity.None) string { return "7" }))
	gateway.List(api, "/even/{even}", invoices, ByNumber)
	gateway.List(api, "/even/{even}/{number}", invoices, ByNumber)
	server := httptest.NewServer(api)
	return client.New(server.URL), func() { server.Close(); sandbox.Close() }
}

func ExampleList() {
	c, stop := serveInvoices(gateway.AllowAll)
	defer stop()
	for e, err := range client.List[Invoice](context.Background(), c, "/customers/ann/invoices?reverse=true&to=2027-01-03T00:00:00Z") {
		fmt.Println(e.ID, e.Value, err)
	}
	// Output:
	// i2 {ann 2} <nil>
	// i1 {ann 1} <nil>
}

func TestList(t *testing.T) {
	var requests atomic.Int64
	c, stop := serveInvoices(func(_ *http.Request, call gateway.Call) error {
		requests.Add(1)
		if call == (gateway.Call{Type: "invoice", ID: "secret", Method: "list:customer"}) {
			return errors.New("denied")
		}
		return nil
	})
	defer stop()
	other, err := client.Get[struct{ Next string }](t.Context(), c, "/customers/7/invoices?limit=1")
	if err != nil {
		t.Fatal(err)
	}
	const ann = "/customers/ann/invoices"
	for path, want := range map[string]string{
		ann + "?limit=2": "12345 in 3",
		ann + "?limit=5": "12345 in 1",
		ann + "?limit=1&reverse=true&from=2027-01-04T01:00:00%2B01:00": "54 in 2",
		ann + "?after=" + other.Next:                                   "400 in 1",
		ann + "?after=%00":                                             "400 in 1",
		ann + "?from=yesterday":                                        "400 in 1",
		ann + "?limit=0":                                               "400 in 1",
		ann + "?limit=null":                                            "400 in 1",
		ann + "?limit=1001":                                            "400 in 1",
		"/customers/an/invoices":                                       " in 1",
		"/customers/a%2Fb/invoices":                                    " in 1",
		"/customers/secret/invoices":                                   "403 in 1",
		"/customers/7/invoices?limit=1":                                "67 in 2",
		"/mine":                                                        "67 in 1",
		"/invoices":                                                    "6712345 in 1",
		"/even/true?limit=1&from=3&to=10":                              "46 in 2",
		"/even/false/3":                                                "3 in 1",
		"/even/false/03":                                               " in 1",
	} {
		requests.Store(0)
		got := ""
		for e, err := range client.List[Invoice](t.Context(), c, path) {
			if failed, ok := errors.AsType[*client.Error](err); ok {
				e.Value.Number = failed.Status
			}
			got += fmt.Sprint(e.Value.Number)
		}
		if got = fmt.Sprint(got, " in ", requests.Load()); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	_, err = client.Put[entity.None](t.Context(), c, "/invoices/a%2Fb", Invoice{"bob", 1})
	if !errors.Is(err, client.ErrDuplicate) || !errors.Is(err, entity.ErrDuplicate) || !strings.Contains(err.Error(), "409") {
		t.Errorf("a second invoice 1: %v", err)
	}
	document, err := client.Get[json.RawMessage](t.Context(), c, "/openapi.json")
	for _, text := range []string{`"PageInvoice"`, `"EntryInvoice"`, `"invoice.list:customer"`, `"name": "after"`, `"409"`} {
		if !strings.Contains(string(document), text) {
			t.Errorf("the document lacks %s: %v", text, err)
		}
	}
}

// listScores serves the entities a to f, and returns the IDs at a path and the last error. a and b have no rank.
func listScores(t *testing.T, scoreOfD float64, path string) (ids string, last error) {
	type player struct {
		Rank  int
		Score float64
	}
	typ := entity.Stored[player]("player")
	set := entity.Method(typ, "set", func(p *player, _ entity.Ctx, next player) (entity.None, error) {
		*p = next
		return entity.None{}, nil
	})
	byRank := entity.NewIndex(typ, "rank", func(p *player) ([]entity.IndexKey, float64) {
		if p.Rank == 0 {
			return []entity.IndexKey{{"red"}}, p.Score
		}
		return []entity.IndexKey{{"red", p.Rank}}, p.Score
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	players, err := typ.In(sandbox)
	for id, p := range map[string]player{"a": {0, 1}, "b": {0, 1}, "c": {1, 1}, "d": {2, scoreOfD}, "e": {3, 1}, "f": {4, 1}} {
		_, failed := set(t.Context(), players, id, p)
		err = errors.Join(err, failed)
	}
	if err != nil {
		t.Fatal(err)
	}
	api := gateway.New(gateway.AllowAll)
	gateway.List(api, "/teams/{team}", players, byRank)
	server := httptest.NewServer(api)
	defer server.Close()
	for e, err := range client.List[float64](t.Context(), client.New(server.URL), "/teams"+path) {
		ids, last = ids+e.ID, err
	}
	return ids, last
}

func TestListKeepsItsBoundAfterAShorterKey(t *testing.T) {
	for path, want := range map[string]string{"/red?limit=2&to=2": "abc", "/red?limit=1&to=1": "ab", "/red?limit=2&to=2&reverse=true": "cba"} {
		got, err := listScores(t, 1, path)
		if got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", path, got, err, want)
		}
	}
}

func TestListGoesOnAfterAValueWithoutAJSONForm(t *testing.T) {
	for _, path := range []string{"/red", "/red?limit=1"} {
		got, err := listScores(t, math.NaN(), path)
		if got != "abcef" || !strings.Contains(fmt.Sprint(err), `the first is "d"`) {
			t.Errorf("%s: got %q and %v", path, got, err)
		}
	}
}
