package main

import "github.com/troupe-go/troupe/entity"

// A Payment is the value of a record, whose key is the ID of the wallet.
type Payment struct {
	ID    string `json:"id"` // chosen by the producer, and unique for the wallet; may be empty
	Cents uint32 `json:"cents"`
	Note  string `json:"note,omitempty"`
}

type Credited struct {
	Cents uint32 `json:"cents"`
}

type Wallet struct {
	Cents int64 `json:"cents"`
}

func (w *Wallet) Apply(event any) {
	if e, ok := event.(Credited); ok {
		w.Cents += int64(e.Cents)
	}
}

func (w *Wallet) Credit(c entity.Ctx, p Payment) (entity.None, error) {
	c.Emit(Credited{p.Cents})
	return entity.None{}, nil
}

var (
	Wallets = entity.EventSourced("wallet", (*Wallet).Apply, entity.Event[Credited]("credited"))
	Credit  = entity.Method(Wallets, "credit", (*Wallet).Credit)
	Balance = entity.View(Wallets, "balance", func(w *Wallet, _ entity.None) (Wallet, error) { return *w, nil })
)
