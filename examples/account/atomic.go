package main

import (
	"context"
	"math"
	"net/http"

	"github.com/troupe-go/troupe/entity"
)

// pay is a transfer in a transaction: nobody sees the money in neither account, and the recipient can refuse it.
func (a *Account) pay(c entity.Ctx, t sent) (int64, error) {
	if err := a.debit(c, t); err != nil {
		return 0, err
	}
	_, err := receive(c, accounts, t.To, received{c.ID(), t.Amount})
	return a.Balance, err
}

func (a *Account) receive(c entity.Ctx, t received) (int64, error) {
	if t.Amount > math.MaxInt64-a.Balance {
		return 0, errAmount
	}
	c.Emit(t)
	return a.Balance, nil
}

// audit returns the balances that this account and some others have at one instant.
func (a *Account) audit(c entity.Ctx, others []string) (map[string]int64, error) {
	balances := map[string]int64{c.ID(): a.Balance}
	for _, id := range others {
		if id == "" || id == c.ID() {
			continue
		}
		other, err := summarize(c, accounts, id, entity.None{})
		if err != nil {
			return nil, err
		}
		balances[id] = other.Balance
	}
	return balances, nil
}

var (
	receive = entity.Method(accounts, "receive", (*Account).receive)
	pay     entity.Op[Account, sent, int64]
	audit   entity.Op[Account, []string, map[string]int64]
)

func init() {
	pay = entity.Transaction(accounts, "pay", (*Account).pay)
	audit = entity.Transaction(accounts, "audit", (*Account).audit)
}

func transactionRoutes(mux *http.ServeMux, client *entity.Client[Account]) {
	mux.Handle("POST /accounts/{id}/pay", payment(client, pay, func(b sent) sent { return b }))
	mux.Handle("GET /accounts/{id}/audit", endpoint(func(ctx context.Context, r *http.Request) (any, error) {
		return audit(ctx, client, r.PathValue("id"), r.URL.Query()["with"])
	}))
}
