package gateway_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// An InvoiceEvent has the fields that are the same in every delivery of an event.
type InvoiceEvent struct {
	Invoice string `json:"invoice"`
	Version int    `json:"version"` // rises from 1 with each change at the provider
	Status  string `json:"status"`
}

type Invoice struct {
	Customer string // empty until the invoice is issued
	Version  int
	Status   string
}

func (i *Invoice) Issue(_ entity.Ctx, customer string) (Invoice, error) {
	i.Customer = customer // keeps the status of an event that came first
	return *i, nil
}

func (i *Invoice) Record(_ entity.Ctx, e InvoiceEvent) (string, error) {
	if e.Version <= i.Version {
		return "ignored", nil // a repeat, or an event that a newer one has overtaken
	}
	i.Version, i.Status = e.Version, e.Status
	return "recorded", nil
}

var (
	Invoices      = entity.Stored[Invoice]("invoice")
	IssueInvoice  = entity.Method(Invoices, "issue", (*Invoice).Issue).Creates()
	RecordInvoice = entity.Method(Invoices, "record", (*Invoice).Record).Creates()
)

func signature(secret, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}

func webhooks(secret []byte, invoices *entity.Client[Invoice]) *gateway.API {
	api := gateway.New(func(r *http.Request, _ gateway.Call) error {
		body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, 64<<10))
		if err != nil {
			return err
		}
		want := signature(secret, body)
		if !hmac.Equal([]byte(r.Header.Get("Signature")), []byte(want)) {
			return gateway.ErrUnauthenticated
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		return nil
	})
	gateway.Post(api, "/hooks/invoices", invoices, RecordInvoice, gateway.AllowUnknownFields(),
		gateway.IDFrom(func(_ *http.Request, e InvoiceEvent) string { return e.Invoice }))
	return api
}

// A provider's signed events arrive before their invoice exists, twice, and out of order.
func Example_webhook() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	invoices, err := Invoices.In(sandbox)
	check(err)
	api := webhooks([]byte("shared secret"), invoices)
	post := func(secret, body string) {
		serve(api, "POST", "/hooks/invoices", body, "Signature", signature([]byte(secret), []byte(body)))
	}

	post("shared secret", `{"invoice":"17","version":2,"status":"paid","attempt":1}`)
	post("shared secret", `{"invoice":"17","version":2,"status":"paid","attempt":2}`)
	post("shared secret", `{"invoice":"17","version":1,"status":"pending"}`)
	post("wrong secret", `{"invoice":"17","version":3,"status":"void"}`)
	fmt.Println(IssueInvoice(context.Background(), invoices, "17", "ann"))
	post("shared secret", `{"invoice":"17","version":3,"status":"refunded"}`)
	// Output:
	// 200 "recorded"
	// 200 "ignored"
	// 200 "ignored"
	// 401 {"title":"Unauthorized","status":401,"code":"unauthenticated","detail":"the credentials are missing or invalid"}
	// {ann 2 paid} <nil>
	// 200 "recorded"
}
