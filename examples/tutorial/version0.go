package main

import (
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// This file lets the stored runs of version 0 finish. A new database does not need it.

func init() {
	Transfers = workflow.New("transfer", func(w workflow.Ctx, t Transfer) (entity.None, error) {
		if w.Version() == 0 {
			return transferOfVersion0(w, t)
		}
		return transfer(w, t)
	}, workflow.Version(1))
}

func transferOfVersion0(w workflow.Ctx, t Transfer) (none entity.None, err error) {
	if _, err := workflow.Call(w, "debit", Withdraw, t.From, Amount{t.Cents}); err != nil {
		return none, err
	}
	w.OnFailure("undo debit", func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "refund", Deposit, t.From, Amount{t.Cents})
		return err
	})
	if _, err := Approved.Wait(w, "approval", 24*time.Hour); err != nil {
		return none, err
	}
	_, err = workflow.Call(w, "credit", Deposit, t.To, Amount{t.Cents})
	return none, err
}
