// Package small declares one entity type with one method. Its compilation is measured.
package small

import "github.com/troupe-go/troupe/entity"

type Wallet struct{ Cents int64 }

type Amount struct{ Cents uint32 }

func (w *Wallet) Deposit(_ entity.Ctx, a Amount) (int64, error) {
	w.Cents += int64(a.Cents)
	return w.Cents, nil
}

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Deposit = entity.Method(Wallets, "deposit", (*Wallet).Deposit)
)
