package main

import (
	"math"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
)

const errRecipient = entity.Error(`"to" must name another account`)

// The events of a transfer, which are also the arguments of its methods.
type (
	sent struct {
		To     string
		Amount int64
	}
	received struct {
		From   string
		Amount int64
	}
)

// transfer commits the debit together with the message that credits the recipient.
func (a *Account) transfer(c entity.Ctx, t sent) (int64, error) {
	if err := a.debit(c, t); err != nil {
		return 0, err
	}
	return a.Balance, credit.SendDurable(c, accounts, t.To, received{c.ID(), t.Amount})
}

func (a *Account) debit(c entity.Ctx, t sent) error {
	switch {
	case t.To == "" || t.To == c.ID() || !utf8.ValidString(c.ID()): // JSON holds only valid text
		return errRecipient
	case t.Amount <= 0:
		return errAmount
	case t.Amount > a.Balance:
		return errFunds
	}
	c.Emit(t)
	return nil
}

// credit sends the money back if the balance cannot hold it.
func (a *Account) credit(c entity.Ctx, t received) (int64, error) {
	if t.Amount > math.MaxInt64-a.Balance {
		return a.Balance, deposit.SendDurable(c, accounts, t.From, t.Amount)
	}
	c.Emit(t)
	return a.Balance, nil
}

var (
	transfer = entity.Method(accounts, "transfer", (*Account).transfer)
	credit   = entity.Method(accounts, "credit", (*Account).credit)
)
