package relay

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/transport"
)

var verbose = flag.Bool("log", false, "print the nodes' logs")

const entities = 8

func add(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil }

var (
	wallet  = entity.Stored[int]("wallet")
	deposit = entity.Method(wallet, "deposit", add)
	balance = entity.View(wallet, "balance", func(n *int, _ entity.None) (int, error) { return *n, nil })
	room    = entity.InMemory[int]("room")
	enter   = entity.Method(room, "enter", add)
)

// An instance is one process of the application.
type instance struct {
	*troupe.Node
	conn           *faulty.Conn
	wallets, rooms *entity.Client[int]
	requests       sync.WaitGroup
}

// A platform runs instances that share only a database, and routes requests to those that are ready.
type platform struct {
	t         *testing.T
	db        *faulty.Database
	ring      bool
	configure func(*troupe.Config)
	deposited [entities]atomic.Int64

	mu     sync.Mutex
	routed []*instance
	turn   int
}

// simulate runs a scenario twice in virtual time: with a coordinator and a database that fails at once, and with
// a ring and a database that hangs.
func simulate(t *testing.T, name string, scenario func(*platform)) {
	for i, variant := range []string{"coordinator", "ring"} {
		t.Run(name+"/"+variant, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &platform{t: t, db: faulty.New(1), ring: i == 1, configure: func(*troupe.Config) {}}
				p.db.Hangs = p.ring
				t.Cleanup(func() { time.Sleep(time.Minute) }) // for requests that hang
				scenario(p)
			})
		})
	}
}

func logOf(t testing.TB) *slog.Logger {
	if *verbose {
		return slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	return slog.New(slog.DiscardHandler)
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func startInstance(t testing.TB, cfg troupe.Config, sharding entity.Sharding) *instance {
	cfg.Log = logOf(t)
	n, err := troupe.Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(n.Kill)
	in := &instance{Node: n}
	in.wallets, err = wallet.Join(n, sharding)
	must(t, err)
	in.rooms, err = room.Join(n, sharding)
	must(t, err)
	return in
}

func (p *platform) launch() *instance {
	conn := p.db.Connect(nil)
	cfg := troupe.Config{Store: conn.Store(), Transport: transport.Relay{}}
	p.configure(&cfg)
	sharding := entity.Sharding{Shards: entities, Idle: time.Hour}
	if p.ring {
		sharding.Ring = new(shard.Ring)
	}
	in := startInstance(p.t, cfg, sharding)
	in.conn = conn
	return in
}

// start launches instances at once, and routes to them when they are up.
func (p *platform) start(count int) (all []*instance) {
	for range count {
		all = append(all, p.launch())
	}
	for _, in := range all {
		must(p.t, in.WhenUp(p.within(time.Minute)))
	}
	time.Sleep(3 * time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.routed = append(p.routed, all...)
	return all
}

func (p *platform) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	p.t.Cleanup(cancel)
	return ctx
}

func (p *platform) unroute(in *instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.routed = slices.DeleteFunc(p.routed, func(other *instance) bool { return other == in })
}

// stop ends instances gracefully, all at once.
func (p *platform) stop(all ...*instance) error {
	errs := make([]error, len(all))
	var stopping sync.WaitGroup
	for i, in := range all {
		p.unroute(in)
		stopping.Go(func() {
			in.requests.Wait()
			errs[i] = in.Leave(p.t.Context())
		})
	}
	stopping.Wait()
	return errors.Join(errs...)
}

func (p *platform) kill(in *instance) {
	p.unroute(in)
	in.conn.Dead.Store(true)
	in.Kill()
}

func (p *platform) deposit(id int, key string) error {
	p.mu.Lock()
	p.turn++
	in := p.routed[p.turn%len(p.routed)]
	in.requests.Add(1)
	p.mu.Unlock()
	defer in.requests.Done()
	_, err := deposit(entity.WithKey(p.within(5*time.Second), key), in.wallets, fmt.Sprint(id), 1)
	return err
}

// underLoad makes keyed deposits during f, and repeats each until it succeeds. It then checks all balances, and
// returns the errors of the attempts that have failed.
func (p *platform) underLoad(f func()) error {
	var stopped atomic.Bool
	var clients sync.WaitGroup
	failures := make([]error, entities)
	for id := range entities {
		clients.Go(func() {
			var err error
			for patience := 12; (err != nil || !stopped.Load()) && patience > 0 && !p.t.Failed(); time.Sleep(400 * time.Millisecond) {
				err = p.deposit(id, fmt.Sprint(p.deposited[id].Load()))
				if err == nil {
					p.deposited[id].Add(1)
					continue
				}
				failures[id] = err
				if stopped.Load() {
					patience--
				}
			}
			if err != nil {
				p.t.Errorf("wallet %d does not recover: %v", id, err)
			}
		})
	}
	time.Sleep(2 * time.Second)
	f()
	stopped.Store(true)
	clients.Wait()
	p.checkBalances()
	return errors.Join(failures...)
}

func (p *platform) checkBalances() {
	p.t.Helper()
	for _, in := range p.routed {
		for id := range entities {
			got, err := balance(p.within(5*time.Second), in.wallets, fmt.Sprint(id), entity.None{})
			if want := p.deposited[id].Load(); err != nil || int64(got) != want {
				p.t.Fatalf("wallet %d has %d, want %d: %v\n%v%v", id, got, want, err, in.Why(), in.Err())
			}
		}
	}
}

// checkWhole checks that exactly these instances form a healthy cluster.
func (p *platform) checkWhole(all []*instance) {
	p.t.Helper()
	for _, in := range all {
		if v := in.View(); in.Err() != nil || in.Paused() || len(v.Members) != len(all) || len(v.Unreachable) > 0 {
			p.t.Fatalf("%d of %d members; error: %v\n%v", len(v.Members), len(all), in.Err(), in.Why())
		}
	}
}
