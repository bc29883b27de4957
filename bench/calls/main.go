// Calls is the work sharded-ask-64-entity with variations, and a check that each call has run once.
//
// The variable CALLS lists the variations, separated by commas:
//
//	one, many   1 or 1,024 callers instead of 64
//	context     each call has a context with a deadline
//	metrics     the metrics and statistics are on, as under package app
//	tell        the callers do not wait for a reply
//	1k, 64k     the argument is that much larger
//	local       the entities are on the callers' node
//	hot         all calls go to one entity
//	sleep       the method blocks for a millisecond
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/bench/driver"
	"github.com/troupe-go/troupe/bench/work"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
)

func has(name string) bool { return slices.Contains(strings.Split(os.Getenv("CALLS"), ","), name) }

var (
	sleeps   = has("sleep")
	counters = entity.InMemory[int64]("orders")
	sharding = entity.Sharding{Role: "host", Idle: -1, RebalanceEvery: -1}
	count    = entity.Method(counters, "count", func(sum *int64, _ entity.Ctx, o work.Order) (int64, error) {
		if o.Complete() {
			*sum++
		}
		if sleeps {
			time.Sleep(time.Millisecond)
		}
		return *sum, nil
	})
)

func main() {
	headroom := make([]byte, 32<<20) // as package app gives the collector
	defer runtime.KeepAlive(headroom)
	driver.Main(driver.System{
		Works: map[string]driver.Func{"sharded-ask-64-entity": run},
		Peers: map[string]func([]string) (string, error){"host": func(seeds []string) (string, error) {
			n, client, err := start([]string{"host"}, seeds)
			if err != nil {
				return "", err
			}
			_, err = count(context.Background(), client, "first of "+n.ID().String(), work.Order{})
			return n.ID().Address.String(), err
		}},
	})
}

func start(roles, seeds []string) (*troupe.Node, *entity.Client[int64], error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	const quick = 100 * time.Millisecond
	n, err := troupe.Start(ctx, troupe.Config{
		Name: "bench", Roles: roles, Seeds: seeds, Log: slog.New(slog.DiscardHandler),
		Times: troupe.Times{InitialDelay: quick / 2, Gossip: quick, LeaderActions: quick, JoinRetry: quick},
	})
	if err == nil {
		err = n.WhenUp(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	if has("metrics") {
		n.System().Observe()
		if _, err := manage.Handler(n, manage.Options{}); err != nil { // it starts the statistics
			return nil, nil, err
		}
	}
	client, err := counters.Join(n, sharding)
	return n, client, err
}

func run(r *driver.Run) error {
	roles, seeds := []string{"host"}, []string(nil)
	for i := 0; i < 2 && !has("local"); i++ {
		p, err := r.Peer("host", seeds...)
		if err != nil {
			return err
		}
		roles, seeds = nil, append(seeds, p.Address)[:1]
	}
	_, client, err := start(roles, seeds)
	ids := make([]string, work.IDs)
	if has("hot") {
		ids = ids[:1]
	}
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	total := func() (int, error) { return sumOf(client, ids) }
	if err == nil {
		_, err = total()
	}
	if err != nil {
		return err
	}
	order, askers := load()
	if has("tell") {
		var next atomic.Uint64
		return r.Send(askers, func() error {
			id := ids[next.Add(1)%uint64(len(ids))]
			err := count.Tell(context.Background(), client, id, order)
			for errors.Is(err, actor.ErrFull) {
				time.Sleep(10 * time.Millisecond)
				err = count.Tell(context.Background(), client, id, order)
			}
			return err
		}, total)
	}
	withContext := has("context")
	draws, limited := make([]*rand.Rand, askers), client.WithTimeout(work.Timeout)
	for i := range draws {
		draws[i] = rand.New(rand.NewPCG(1, uint64(i)))
	}
	err = r.AskTimed(askers, func(asker, _ int) error {
		ctx, to := context.Background(), limited
		if withContext {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, work.Timeout)
			defer cancel()
			to = client
		}
		_, err := count(ctx, to, ids[draws[asker].IntN(len(ids))], order)
		return err
	})
	if err != nil {
		return err
	}
	sum, err := total()
	if want := r.N + r.N/10; err == nil && sum != want { // a tenth more warms the entities up
		return fmt.Errorf("%d calls have run, not %d", sum, want)
	}
	return err
}

// sumOf returns how many calls the entities have counted.
func sumOf(client *entity.Client[int64], ids []string) (sum int, err error) {
	for _, id := range ids {
		n, err := count(context.Background(), client, id, work.Order{})
		for errors.Is(err, actor.ErrFull) {
			time.Sleep(time.Millisecond)
			n, err = count(context.Background(), client, id, work.Order{})
		}
		if err != nil {
			return 0, err
		}
		sum += int(n)
	}
	return sum, nil
}

// load returns the argument of each call, and the number of callers.
func load() (order work.Order, askers int) {
	order, askers = work.NewOrder(), work.Askers
	switch {
	case has("one"):
		askers = 1
	case has("many"):
		askers = 1024
	case has("1k"):
		order.Customer = strings.Repeat("x", 1<<10)
	case has("64k"):
		order.Customer = strings.Repeat("x", 64<<10)
	}
	return order, askers
}
