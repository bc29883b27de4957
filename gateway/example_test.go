package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Wallet struct{ Cents int64 }

type Amount struct {
	Cents int64 `json:"cents"`
}

const ErrFunds = entity.Error("insufficient funds")

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Add     = entity.Method(Wallets, "add", func(w *Wallet, _ entity.Ctx, a Amount) (Amount, error) {
		if w.Cents+a.Cents < 0 {
			return Amount{}, ErrFunds
		}
		w.Cents += a.Cents
		return Amount{w.Cents}, nil
	})
	Balance = entity.View(Wallets, "balance", func(w *Wallet, _ entity.None) (Amount, error) { return Amount{w.Cents}, nil })
)

func authorize(r *http.Request, call gateway.Call) error {
	user := r.Header.Get("X-User") // set by a proxy that has checked the credentials
	if user == "" {
		return gateway.ErrUnauthenticated
	} else if user != call.ID {
		return fmt.Errorf("%q does not own the wallet", user)
	}
	return nil
}

func Example() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	api := gateway.New(authorize)
	gateway.Post(api, "/wallets/{id}/add", Wallets, Add, gateway.OnError(ErrFunds, http.StatusConflict))
	gateway.Get(api, "/wallets/{id}", Wallets, Balance, gateway.Reauthorize())
	_, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Wallets, api)
	check(err)

	send := func(verb, path, key, body string) {
		request, response := httptest.NewRequest(verb, path, strings.NewReader(body)), httptest.NewRecorder()
		request.Header = http.Header{"X-User": {"ann"}, "Idempotency-Key": {key}}
		api.ServeHTTP(response, request)
		fmt.Print(response.Code, " ", response.Body)
	}
	send("POST", "/wallets/ann/add", "a", `{"cents":250}`)
	send("POST", "/wallets/ann/add", "a", `{"cents":250}`)
	send("POST", "/wallets/ann/add", "b", `{"cents":-900}`)
	send("GET", "/wallets/ann", "", "")
	// Output:
	// 200 {"cents":250}
	// 200 {"cents":250}
	// 409 {"title":"Conflict","status":409,"code":"rejected","detail":"insufficient funds"}
	// 200 {"cents":250}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
