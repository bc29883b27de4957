package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
)

var (
	customers, merchants = entity.Stored[int]("customer"), entity.Stored[int]("merchant")

	credit = entity.Method(merchants, "credit", func(balance *int, _ entity.Ctx, n int) (int, error) {
		*balance += n
		return *balance, nil
	})
	pay = entity.Transaction(customers, "pay", func(balance *int, c entity.Ctx, to string) (int, error) {
		*balance--
		_, err := credit(c, merchants.On(c), to, 1)
		return *balance, err
	})
)

func merchant(ctx context.Context) {
	payOneMerchant(ctx, "near", *url)
	proxy := must(pgmeter.NewProxy(*url, 2*time.Millisecond))
	defer proxy.Close()
	payOneMerchant(ctx, "2ms", proxy.URL)
}

// payOneMerchant runs three nodes in this process, linked by TCP. The callers use each in turn.
func payOneMerchant(ctx context.Context, name, url string) {
	var nodes []*troupe.Node
	var seeds []string
	for range 3 {
		node, stop := start(ctx, name, must(postgres.Open(ctx, postgres.Config{URL: url, Schema: *schema})), seeds...)
		defer stop()
		nodes, seeds = append(nodes, node), append(seeds, node.ID().Address.String())
	}
	var joined []context.Context
	for _, node := range nodes {
		joined = append(joined, must(entity.Join(ctx, node, entity.Sharding{}, customers, merchants)))
	}
	time.Sleep(3 * time.Second) // all nodes offer to host before the first shard is allocated
	pool := openPool(ctx, url)
	defer pool.Close()
	choose := func() [2]string { return [2]string{twoOf(1000)[0], "shop"} }
	var paid atomic.Int64
	compare(ctx,
		contender{name + ": SQL in one request", sqlTransfers(ctx, pool, false, choose)},
		contender{name + ": SQL in steps", sqlTransfers(ctx, pool, true, choose)},
		contender{name + ": payments to one merchant", func(ctx context.Context, n int64) {
			must(pay(ctx, customers.From(joined[n%3]), choose()[0], "shop"))
			paid.Add(1)
		}})
	if balance := must(credit(ctx, merchants.From(joined[0]), "shop", 0)); int64(balance) != paid.Load() {
		panic(fmt.Sprintf("the merchant has %d after %d payments", balance, paid.Load()))
	}
}
