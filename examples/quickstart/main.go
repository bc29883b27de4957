// Wallet keeps a balance for each ID, and serves it over HTTP.
package main

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

type Wallet struct {
	Cents int64 `json:"cents"`
}

type Amount struct {
	Cents uint32 `json:"cents"`
}

func (w *Wallet) Deposit(_ entity.Ctx, a Amount) (Wallet, error) {
	w.Cents += int64(a.Cents)
	return *w, nil
}

func (w *Wallet) Withdraw(_ entity.Ctx, a Amount) (Wallet, error) {
	if int64(a.Cents) > w.Cents {
		return Wallet{}, entity.Error("insufficient funds")
	}
	w.Cents -= int64(a.Cents)
	return *w, nil
}

var (
	Wallets  = entity.Stored[Wallet]("wallet")
	Deposit  = entity.Method(Wallets, "deposit", (*Wallet).Deposit)
	Withdraw = entity.Method(Wallets, "withdraw", (*Wallet).Withdraw)
	Balance  = entity.View(Wallets, "balance", func(w *Wallet, _ entity.None) (Wallet, error) { return *w, nil })
)

func main() { app.Main(app.Service{Name: "wallet", Start: start}) }

func start(ctx context.Context, n *app.Node) (http.Handler, error) {
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/wallets/{id}/deposit", Wallets, Deposit)
	gateway.Post(api, "/wallets/{id}/withdraw", Wallets, Withdraw)
	gateway.Get(api, "/wallets/{id}", Wallets, Balance)
	_, err := entity.Join(ctx, n.Node, n.Sharding, Wallets, api)
	return api, err
}
