// Tutorial is the shop that docs/tutorial.md builds from the README's wallet.
package main

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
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
	api := newAPI()
	parts := []entity.Joinable{api, Wallets}
	cartRoutes(api)
	parts = append(parts, Carts)
	bonusRoutes(api)
	parts = append(parts, Bonuses)
	entity.Provide[Courier](n.Node, fakeCourier{})
	checkoutRoutes(api)
	parts = append(parts, Bookings, Checkouts)
	sales, salesErr := salesReport(ctx, n, api)
	if salesErr != nil {
		return nil, salesErr
	}
	parts = append(parts, sales)
	_, err := entity.Join(ctx, n.Node, n.Sharding, parts...)
	return api, err
}
