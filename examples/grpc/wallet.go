package main

import "github.com/troupe-go/troupe/entity"

const ErrFunds = entity.Error("insufficient funds")

// A User is the caller of a request.
type User struct{ Name string }

func (u User) CallerName() string { return u.Name }

// A Payment is a plain struct. A repeat is recognized by its argument's bytes, and those of a
// protobuf message can differ between builds.
type Payment struct{ Cents int32 }

type Wallet struct{ Cents int64 }

func (w *Wallet) Pay(_ entity.Ctx, p Payment) (int64, error) {
	if w.Cents+int64(p.Cents) < 0 {
		return 0, ErrFunds
	}
	w.Cents += int64(p.Cents)
	return w.Cents, nil
}

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Pay     = entity.Method(Wallets, "pay", (*Wallet).Pay)
	Balance = entity.View(Wallets, "balance", func(w *Wallet, _ entity.None) (int64, error) { return w.Cents, nil })
)
