package main

import (
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type Transfer struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Cents uint32 `json:"cents"`
}

var Approved = workflow.NewSignal[entity.None]("approved")

var Transfers = workflow.New("transfer", transfer, workflow.Version(1))

func transfer(w workflow.Ctx, t Transfer) (none entity.None, err error) {
	w.Undo("debit", func(w workflow.Ctx) error {
		_, err := workflow.Call(w, "refund", Deposit, t.From, Amount{t.Cents})
		return err
	})
	if _, err := workflow.Call(w, "debit", Withdraw, t.From, Amount{t.Cents}); err != nil {
		return none, err
	}
	if _, err := Approved.Wait(w, "approval", 24*time.Hour); err != nil {
		return none, err
	}
	_, err = workflow.Call(w, "credit", Deposit, t.To, Amount{t.Cents})
	return none, err
}

type Progress struct {
	Status workflow.Status `json:"status"`
}

func progress(run workflow.Run, _ entity.None) Progress { return Progress{run.Status} }
