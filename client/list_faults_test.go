package client_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/wire"
)

// A fragile value cannot be decoded if it is negative.
type fragile int

func (f fragile) MarshalJSON() ([]byte, error) { return json.Marshal(int(f)) }

func (f *fragile) UnmarshalJSON(text []byte) error {
	if text[0] == '-' {
		return errors.New("damaged")
	}
	return json.Unmarshal(text, (*int)(f))
}

func TestListOfHashesBytesAndDamagedValues(t *testing.T) {
	type uuid [16]byte
	typ := entity.Stored[Invoice]("invoice", entity.Codec(wire.JSON))
	issue := entity.Method(typ, "issue", func(i *Invoice, _ entity.Ctx, next Invoice) (entity.None, error) {
		*i = next
		return entity.None{}, nil
	})
	api, sandbox := gateway.New(gateway.AllowAll), entity.NewStrictSandbox()
	defer sandbox.Close()
	byCustomer := entity.NewIndex(typ, "customer", func(i *Invoice) ([]entity.IndexKey, fragile) {
		return []entity.IndexKey{{uuid{15: 0xab}, []byte(i.Customer)}}, fragile(i.Number)
	}).Unique()
	byNumber := entity.NewIndex(typ, "number", func(i *Invoice) ([]entity.IndexKey, fragile) {
		return []entity.IndexKey{{i.Number > 0, i.Number}}, 0
	}).Unique().Hashed(make([]byte, 16))
	invoices, err := typ.In(sandbox)
	for customer, number := range map[string]int{"annabel": 1, "bob": -2, "cy": 3} {
		_, failed := issue(t.Context(), invoices, customer[:1], Invoice{customer, number})
		err = errors.Join(err, failed)
	}
	if err != nil {
		t.Fatal(err)
	}
	gateway.Put(api, "/invoices/{id}", invoices, issue)
	gateway.List(api, "/tenants/{t}", invoices, byCustomer)
	gateway.List(api, "/numbers/{positive}/{n}", invoices, byNumber)
	server := httptest.NewServer(api)
	defer server.Close()
	c := client.New(server.URL)

	const tenant = "/tenants/00000000-0000-0000-0000-0000000000ab"
	for path, want := range map[string]string{
		tenant + "?limit=1": `^ac.*the first is "b"$`, tenant + "?from=63": "^c$", tenant + "?after=.AAAA": "400",
		"/numbers/false/-2": "^b$", "/numbers/true/3": "^c$", "/numbers/true/4": "^$", "/numbers/true/3?to=1": "400 this list has no order",
	} {
		got := ""
		for e, err := range client.List[int](t.Context(), c, path) {
			got += cmp.Or(e.ID, fmt.Sprint(err))
		}
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	page, err := client.Get[struct{ Next string }](t.Context(), c, tenant+"?limit=1")
	cursor, _ := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(page.Next, "."))
	if err != nil || len(cursor) == 0 || strings.Contains(string(cursor), "annabel") {
		t.Errorf("the cursor is %q: %v", cursor, err)
	}
	for taken, invoice := range map[string]Invoice{"customer": {"cy", 9}, "number": {"dee", 3}} {
		_, err := client.Put[entity.None](t.Context(), c, "/invoices/d", invoice)
		if !errors.Is(err, entity.ErrDuplicate) || !strings.HasSuffix(err.Error(), "409 a value that must be unique is already in use: "+taken) {
			t.Errorf("%v: %v", invoice, err)
		}
	}
}
