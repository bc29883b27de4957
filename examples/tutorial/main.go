// Tutorial is the README's wallet with the transfers of docs/tutorial.md.
package main

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	_ "github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/wire"
)

type Wallet struct {
	wire.Unknown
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

func main() {
	app.Main(app.Service{Name: "wallet", Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
		wallets, err := Wallets.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		transfers, err := Transfers.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/wallets/{id}/deposit", wallets, Deposit)
		gateway.Post(api, "/wallets/{id}/withdraw", wallets, Withdraw)
		gateway.Get(api, "/wallets/{id}", wallets, Balance)
		gateway.Start(api, "/transfers/{id}", transfers)
		gateway.Signal(api, "/transfers/{id}/approve", transfers, Approved)
		gateway.Status(api, "/transfers/{id}", transfers, progress)
		return api, nil
	}})
}
