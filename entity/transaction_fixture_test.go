package entity_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	opening     = 1000
	errOverfull = entity.Error("the pouch is full")
)

// A pouch holds 1,000 and its gain, and from 0 to 1,500 in all.
type pouch struct {
	Gain  int
	Email string
}

func (p *pouch) apply(event any) {
	switch e := event.(type) {
	case int:
		p.Gain += e
	case string:
		p.Email = e
	}
}

type remittance struct {
	To    string
	Cents int
}

// A bankStore takes 2 ms for a commit, and lets a test replace the next commit of transactions.
type bankStore struct {
	*store.Memory
	listsNoKeys bool
	unreadable  atomic.Bool // loads fail
	stuck       atomic.Bool // plain commits fail
	resultReads atomic.Int64
	next        atomic.Pointer[func(commit func() error) error]
}

func (s *bankStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(2 * time.Millisecond)
	if s.stuck.Load() {
		return store.ErrUnknown
	}
	return s.Memory.Commit(ctx, b)
}

func (s *bankStore) CommitAll(ctx context.Context, b driver.Batch) error {
	time.Sleep(2 * time.Millisecond)
	commit := func() error { return s.Memory.CommitAll(context.WithoutCancel(ctx), b) }
	if f := s.next.Swap(nil); f != nil {
		return (*f)(commit)
	}
	return commit()
}

func (s *bankStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	if s.unreadable.Load() {
		return nil, store.ErrUnknown
	}
	for i := 0; s.listsNoKeys && i < len(queries); i++ {
		queries[i].ListKeys = 0
	}
	return s.Memory.Load(ctx, r, queries)
}

func (s *bankStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	s.resultReads.Add(1)
	return s.Memory.Results(ctx, r, ids)
}

func (s *bankStore) onNext(f func(commit func() error) error) { s.next.Store(&f) }

type bank struct {
	*troupetest.Cluster[*entity.Client[pouch]]
	t        *testing.T
	db       *bankStore
	sourced  bool
	typ      *entity.Type[pouch]
	others   []entity.Joinable
	add      entity.Op[pouch, int, int]
	transfer entity.Op[pouch, remittance, int]
	sum      entity.Op[pouch, []string, int]
	balance  entity.ViewOp[pouch, entity.None, int]
	effects  atomic.Int64 // of add
	scripts  int
}

func onBanks(t *testing.T, f func(*testing.T, *bank)) {
	for name, sourced := range map[string]bool{"stored": false, "event-sourced": true} {
		bubble(t, name, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits and handlers end
			f(t, newBank(t, sourced))
		})
	}
}

func newBank(t *testing.T, sourced bool, options ...entity.Option) *bank {
	b := &bank{t: t, sourced: sourced, db: &bankStore{Memory: store.NewMemory()}, typ: entity.Stored[pouch]("pouch", options...)}
	if sourced {
		b.typ = entity.EventSourced("pouch", (*pouch).apply, entity.Event[int]("added"), entity.Event[string]("renamed"))
	}
	add := func(p *pouch, c entity.Ctx, cents int) (int, error) {
		b.change(p, c, cents)
		c.AfterCommit(func(context.Context) { b.effects.Add(1) })
		switch {
		case p.Gain > 500:
			return 0, errOverfull
		case p.Gain < -opening:
			return 0, ErrFunds
		}
		return opening + p.Gain, nil
	}
	b.add = entity.Method(b.typ, "add", add)
	b.balance = entity.View(b.typ, "balance", func(p *pouch, _ entity.None) (int, error) { return opening + p.Gain, nil })
	b.transfer = entity.Transaction(b.typ, "transfer", func(p *pouch, c entity.Ctx, pay remittance) (int, error) {
		left, err := add(p, c, -pay.Cents)
		if err == nil {
			_, err = b.add(c, b.typ.On(c), pay.To, pay.Cents)
		}
		return left, err
	})
	b.sum = entity.Transaction(b.typ, "sum", func(_ *pouch, c entity.Ctx, ids []string) (sum int, _ error) {
		for _, id := range ids {
			n, _ := b.balance(c, b.typ.On(c), id, entity.None{}) // a failed lock must fail the execution anyway
			sum += n
		}
		return sum, nil
	})
	return b
}

func (b *bank) change(p *pouch, c entity.Ctx, event any) {
	if b.sourced {
		c.Emit(event)
	} else {
		p.apply(event)
	}
}

// A script is an operation of one test. Its argument is usually the ID of another pouch.
type script = entity.Op[pouch, string, int]

type scriptFunc = func(p *pouch, c entity.Ctx, arg string) (int, error)

func (b *bank) method(f scriptFunc) script {
	b.scripts++
	return entity.Method(b.typ, fmt.Sprint("method", b.scripts), f)
}

func (b *bank) transaction(f scriptFunc) script {
	b.scripts++
	return entity.Transaction(b.typ, fmt.Sprint("script", b.scripts), f)
}

// start puts ann on node 1, bob on node 2 and cy on node 0, through which the test calls.
func (b *bank) start(options ...troupetest.Option) {
	b.Cluster = troupetest.New(b.t, 3, func(n *troupe.Node) (*entity.Client[pouch], error) {
		ctx, err := entity.Join(b.t.Context(), n, entity.Sharding{Shards: 11, Idle: 10 * time.Second}, append(b.others, b.typ)...)
		return b.typ.From(ctx), err
	}, append([]troupetest.Option{func(_ int, c *troupe.Config) { c.Store = b.db }}, options...)...)
	time.Sleep(3 * time.Second)
	region := b.App(0).Region()
	for i, id := range []string{"cy", "ann", "bob"} {
		b.balances(id)
		equal(b.t, region.Move(b.t.Context(), region.ShardOf(id), b.Address(i)), nil)
		time.Sleep(time.Second)
	}
	for i, id := range []string{"cy", "ann", "bob"} {
		home, _ := region.Home(region.ShardOf(id))
		equal(b.t, b.Index(home), i)
	}
}

func (b *bank) run(op script, id, arg string) (int, error) {
	return op(b.t.Context(), b.App(0), id, arg)
}

func (b *bank) pay(key, from, to string, cents int) (int, error) {
	return b.transfer(entity.WithKey(b.t.Context(), key), b.App(0), from, remittance{to, cents})
}

func (b *bank) balances(ids ...string) string {
	var all []any
	for _, id := range ids {
		all = append(all, ok(b.balance(b.t.Context(), b.App(0), id, entity.None{})))
	}
	return fmt.Sprint(all...)
}

// expect checks ann and bob in memory, and again when they have been passivated.
func (b *bank) expect(want string) {
	b.t.Helper()
	equal(b.t, b.balances("ann", "bob"), want)
	time.Sleep(30 * time.Second)
	equal(b.t, b.balances("ann", "bob"), want)
}

func (b *bank) expectWait(node int, text string) {
	b.t.Helper()
	if waits := fmt.Sprint(observe.Of(b.Node(node)).Reporters.Waits()); !strings.Contains(waits, text) {
		b.t.Errorf("%q is missing in %s", text, waits)
	}
}

func (b *bank) deadLetters() int {
	return len(ok(b.db.DeadLetters(b.t.Context(), b.Node(0).Name(), 0, 100)))
}
