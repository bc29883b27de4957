package main

import (
	"math"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

const (
	errFunds  = entity.Error("insufficient funds")
	errAmount = entity.Error("the amount must be positive and must not overflow the balance")
)

// An Account is the state that its events add up to.
type Account struct{ Balance int64 }

type (
	deposited struct{ Amount int64 }
	withdrawn struct{ Amount int64 }
)

func (a *Account) apply(event any) {
	switch e := event.(type) {
	case deposited:
		a.Balance += e.Amount
	case withdrawn:
		a.Balance -= e.Amount
	case received:
		a.Balance += e.Amount
	case sent:
		a.Balance -= e.Amount
	}
}

func (a *Account) deposit(c entity.Ctx, amount int64) (int64, error) {
	if amount <= 0 || amount > math.MaxInt64-a.Balance {
		return 0, errAmount
	}
	c.Emit(deposited{amount})
	return a.Balance, nil
}

func (a *Account) withdraw(c entity.Ctx, amount int64) (int64, error) {
	switch {
	case amount <= 0:
		return 0, errAmount
	case amount > a.Balance:
		return 0, errFunds
	}
	c.Emit(withdrawn{amount})
	return a.Balance, nil
}

type summary struct {
	Balance int64  `json:"balance"`
	Seq     int64  `json:"seq"`
	Node    string `json:"node"` // the cluster address of the host
}

func (a *Account) summarize(c entity.Ctx, _ entity.None) (summary, error) {
	return summary{a.Balance, c.Seq(), c.Node().Address.String()}, nil
}

var (
	accounts = entity.EventSourced("account", (*Account).apply,
		entity.Event[deposited]("deposited"), entity.Event[withdrawn]("withdrawn"),
		entity.Event[sent]("sent"), entity.Event[received]("received"),
		entity.SnapshotEvery(100), entity.Codec(wire.JSON))
	deposit   = entity.Method(accounts, "deposit", (*Account).deposit)
	withdraw  = entity.Method(accounts, "withdraw", (*Account).withdraw)
	summarize = entity.Method(accounts, "summarize", (*Account).summarize)
)
