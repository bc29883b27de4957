//go:build linux

package main

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

type (
	account struct{ Cents, Reads int64 }
	client  = *entity.Client[account]
	none    = entity.None
)

// addCent finishes the operation with the given key, if any, once the cent is stored.
func addCent(a *account, c entity.Ctx, key string) (int64, error) {
	a.Cents++
	if key != "" {
		c.AfterCommit(func(context.Context) { finish(key) })
	}
	return a.Cents, nil
}

var (
	accounts = entity.Stored[account]("account")
	credit   = entity.Method(accounts, "credit", addCent)
	balance  = entity.Method(accounts, "balance", func(a *account, _ entity.Ctx, _ none) (int64, error) {
		a.Reads++ // a change, so that the account's row exists
		return a.Cents, nil
	})
	heartbeat = entity.Method(accounts, "beat", func(a *account, c entity.Ctx, _ none) (int64, error) {
		credit.Remind(c, "silent", deliver.After(5*time.Minute), "")
		return addCent(a, c, "")
	})
	creditBoth = entity.Transaction(accounts, "transfer", func(a *account, c entity.Ctx, to string) (int64, error) {
		a.Cents++
		return credit(c, accounts.On(c), to, "")
	})

	mail   = entity.NewTask[string, string]("mail")
	mailed = entity.Method(accounts, "mailed", func(a *account, c entity.Ctx, r entity.Result[string]) (int64, error) {
		return addCent(a, c, r.Value)
	})
	notify = entity.Method(accounts, "notify", func(a *account, c entity.Ctx, key string) (int64, error) {
		entity.Start(c, mail, key, mailed)
		return addCent(a, c, "")
	})

	users  = entity.Stored[string]("user")
	signUp = entity.Method(users, "sign-up", func(stored *string, _ entity.Ctx, email string) (none, error) {
		*stored = email
		return none{}, nil
	})
	_ = entity.NewIndex(users, "email", func(email *string) ([]entity.IndexKey, none) {
		return []entity.IndexKey{{*email}}, none{}
	}).Unique()

	paid        = workflow.NewSignal[int]("paid")
	threeSteps  = workflow.New("steps", runSteps)
	withWebhook = workflow.New("webhook", runWebhook)
	threeCalls  = workflow.New("saga", runCalls)
)

func runSteps(w workflow.Ctx, _ []string) (int, error) {
	for i := range 3 {
		_, err := workflow.Step(w, strconv.Itoa(i), callOutside)
		if err != nil {
			return 0, err
		}
	}
	return 1, nil
}

func runWebhook(w workflow.Ctx, _ []string) (int, error) {
	_, err := workflow.Step(w, "charge", callOutside)
	if err != nil {
		return 0, err
	}
	_, err = paid.Wait(w, "paid", time.Hour)
	if err != nil {
		return 0, err
	}
	return workflow.Step(w, "ship", callOutside)
}

func runCalls(w workflow.Ctx, ids []string) (int, error) {
	for i, id := range ids {
		_, err := workflow.Call(w, strconv.Itoa(i), credit, id, "")
		if err != nil {
			return 0, err
		}
	}
	return 1, nil
}

func sendMail(ctx context.Context, key string) (string, error) {
	_, err := callOutside(ctx)
	return key, err
}

// onTroupe starts a node with the accounts. join adds what the work needs, and returns its operation.
func (p plan) onTroupe(join func(*troupe.Node, client) (run func())) side {
	level := new(slog.LevelVar) // of all nodes of the side
	level.Set(slog.LevelWarn)
	return func(url string) instance {
		db := must(postgres.Open(bg, postgres.Config{URL: url}))
		log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
		node := must(troupe.Start(bg, troupe.Config{NewCluster: "troupe", Store: db, MinMembers: p.nodes, Log: log}))
		check(mail.Join(node, sendMail))
		c := must(accounts.Join(node, entity.Sharding{Idle: -1}))
		return instance{
			run:     join(node, c),
			balance: func(id string) int64 { return must(balance(bg, c, id, none{})) },
			stop: func() {
				level.Set(slog.LevelError + 1) // the nodes would report each other's end
				node.Kill()
				check(db.Close())
			},
		}
	}
}

func (p plan) calling(operation func(client)) side {
	return p.onTroupe(func(_ *troupe.Node, c client) func() {
		return func() { operation(c) }
	})
}

func (p plan) command(c client) { must(credit(entity.WithKey(bg, newKey()), c, p.anyAccount(), "")) }

func (p plan) transfer(c client) {
	from, to := p.twoAccounts()
	must(creditBoth(entity.WithKey(bg, newKey()), c, from, to))
}

func (p plan) resetReminder(c client) { must(heartbeat(bg, c, p.anyAccount(), none{})) }

func (p plan) message(c client) {
	await(func(key string) { check(credit.SendDurable(bg, c, p.anyAccount(), key)) })
}

func (p plan) task(c client) {
	await(func(key string) { must(notify(bg, c, p.anyAccount(), key)) })
}

func (p plan) signingUp() side {
	return p.onTroupe(func(node *troupe.Node, _ client) func() {
		c := must(users.Join(node))
		return func() { must(signUp(bg, c, newKey(), newKey())) }
	})
}

func (p plan) running(w *workflow.Workflow[[]string, int]) side {
	return p.onTroupe(func(node *troupe.Node, _ client) func() {
		runs := must(w.Join(node))
		return func() {
			id := newKey()
			check(runs.Start(bg, id, p.threeAccounts()))
			if w == withWebhook {
				time.Sleep(p.webhookAfter)
				check(paid.Send(bg, runs, id, 1))
			}
			must(runs.Result(bg, id))
		}
	})
}
