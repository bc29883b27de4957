package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestAStoredTransferOfVersion0IsRefunded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, sandbox := t.Context(), entity.NewStrictSandbox()
		defer sandbox.Close()
		wallets, _ := Wallets.In(sandbox)
		transfers, _ := workflow.New("transfer", transferOfVersion0).In(sandbox)
		_, _ = Deposit(ctx, wallets, "ann", Amount{250})
		_ = transfers.Start(ctx, "t1", Transfer{"ann", "bob", 100})
		time.Sleep(time.Hour)

		transfers, _ = Transfers.In(sandbox)
		_, err := transfers.Result(ctx, "t1")
		if w, _ := Balance(ctx, wallets, "ann", entity.None{}); w.Cents != 250 || !errors.Is(err, workflow.ErrTimeout) {
			t.Errorf("got %v, %v; want 250 cents and a timeout", w, err)
		}
	})
}
