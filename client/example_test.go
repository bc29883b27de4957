package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type Wallet struct {
	Cents int64 `json:"cents"`
}

type Amount struct {
	Cents int64 `json:"cents"`
}

var ErrFunds = errors.New("insufficient funds") // the text of the service's entity.Error

func Example() {
	url, stop := startService()
	defer stop()
	ctx, token := context.Background(), "secret"

	c := client.New(url, client.Bearer(token))
	wallet, err := client.Post[Wallet](ctx, c, client.Path("wallets", "ann", "add"), Amount{250})
	fmt.Println(wallet.Cents, err)

	_, err = client.Post[Wallet](ctx, c, client.Path("wallets", "ann", "add"), Amount{-900})
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		fmt.Println("it may have been paid")
	case errors.Is(err, ErrFunds):
		fmt.Println("declined")
	}

	report, err := client.Run[string](ctx, c, client.Path("reports", "2026-03"), "march")
	fmt.Println(report, err)

	for u, err := range client.Watch[Wallet](ctx, c, client.Path("wallets", "ann")) {
		fmt.Println(u.Seq, u.Value.Cents, err)
		if err != nil || u.Value.Cents >= 250 {
			break
		}
	}
	// Output:
	// 250 <nil>
	// declined
	// REPORT FOR MARCH <nil>
	// 1 250 <nil>
}

func ExamplePost() {
	// The service, which is usually another program.
	counters := entity.Stored[int]("counter")
	increase := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	joined, err := counters.In(sandbox)
	if err != nil {
		panic(err)
	}
	api := gateway.New(gateway.AllowAll)
	gateway.Post(api, "/counters/{id}", joined, increase)
	server := httptest.NewServer(api)
	defer server.Close()

	c := client.New(server.URL)
	fmt.Println(client.Post[int](context.Background(), c, client.Path("counters", "visits"), 5))
	// Output: 5 <nil>
}

// The rest is the service, which is usually another program.
var (
	wallets = entity.Stored[Wallet]("wallet")
	add     = entity.Method(wallets, "add", func(w *Wallet, _ entity.Ctx, a Amount) (Wallet, error) {
		if w.Cents+a.Cents < 0 {
			return Wallet{}, entity.Error("insufficient funds")
		}
		w.Cents += a.Cents
		return *w, nil
	})
	balance = entity.View(wallets, "balance", func(w *Wallet, _ entity.None) (Wallet, error) { return *w, nil })
	reports = workflow.New("report", func(_ workflow.Ctx, month string) (string, error) { return strings.ToUpper("report for " + month), nil })
)

func startService() (url string, stop func()) {
	api := gateway.New(gateway.AllowAll)
	cluster, err := troupetest.Start(1, func(n *troupe.Node) (*gateway.API, error) {
		joined, walletErr := wallets.Join(n)
		runs, runErr := reports.Join(n)
		if err := errors.Join(walletErr, runErr); err != nil {
			return nil, err
		}
		gateway.Post(api, "/wallets/{id}/add", joined, add)
		gateway.Get(api, "/wallets/{id}", joined, balance)
		gateway.Status(api, "/reports/{id}", runs, func(run workflow.Run, _ string) workflow.Status { return run.Status })
		gateway.Run(api, "/reports/{id}", runs)
		return api, nil
	}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
	if err != nil {
		panic(err)
	}
	server := httptest.NewServer(api)
	return server.URL, func() {
		server.Close()
		cluster.Close()
	}
}
