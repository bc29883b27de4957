package main

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnUnapprovedTransferIsRefunded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, sandbox := t.Context(), entity.NewStrictSandbox()
		defer sandbox.Close()
		wallets, _ := Wallets.In(sandbox)
		transfers, _ := Transfers.In(sandbox)
		_, _ = Deposit(ctx, wallets, "ann", Amount{250})
		_ = transfers.Start(ctx, "t1", Transfer{"ann", "bob", 100})

		if _, err := transfers.Result(ctx, "t1"); !errors.Is(err, workflow.ErrTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
		if w, err := Balance(ctx, wallets, "ann", entity.None{}); w.Cents != 250 {
			t.Errorf("got %v, %v; want 250 cents", w, err)
		}
	})
}
