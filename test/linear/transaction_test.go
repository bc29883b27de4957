package linear

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// The even wallets are Stored, and the odd ones EventSourced.
type wallets [4]int

// A walletOp is a transfer, a deposit, a view of one wallet or a transaction that reads all. A "peek" reads one wallet under a
// shared lock, and a "find" reads all through their indexes; both then add 1 to their own. A "glance" is a peek
// through an optimistic view, whose result only some changes affect. A "spread" and a "gather" make concurrent calls.
type walletOp struct {
	Kind          string
	From, To, Sum int
}

type walletResult struct {
	Seen     wallets
	rejected bool
}

func roughly(n int) int { return n / 8 }

const errOverdrawn = entity.Error("overdrawn")

// All wallets are one object, whose linearizability is the strict serializability of its operations.
var walletModel = porcupine.Model{
	Init: func() any { return wallets{} },
	Step: func(state, input, output any) (bool, any) {
		w, op := state.(wallets), input.(walletOp)
		var want walletResult
		switch {
		case op.Kind == "audit":
			want.Seen = w
		case op.Kind == "peek":
			want.Seen[op.To] = w[op.To]
			w[op.From]++
		case op.Kind == "glance":
			want.Seen[op.To] = roughly(w[op.To])
			w[op.From]++
		case op.Kind == "find":
			w[op.From]++
			want.Seen = w
		case op.Kind == "gather":
			w[op.To] += 2
		case op.Kind == "spread":
			for i := range w {
				if i != op.From {
					w[i]++
					want.Seen[i] = w[i]
				}
			}
		case op.Kind == "view":
			want.Seen[op.From] = w[op.From]
		case op.Kind == "deposit":
			w[op.From] += op.Sum
			want.Seen[op.From] = w[op.From]
		case min(w[op.From]-op.Sum, w[op.To]+op.Sum) < 0:
			want.rejected = true
		default:
			w[op.From] -= op.Sum
			w[op.To] += op.Sum
			want.Seen[op.From], want.Seen[op.To] = w[op.From], w[op.To]
		}
		return output == nil || output == want, w
	},
}

// The planted bugs. The store has the first three, and the application the last.
const (
	noMarker      = "no marker"
	earlyRelease  = "early release" // the locks end before the commit, which may still fail
	uncheckedFind = "unchecked Find"
	unlockedRead  = "read without a lock"
)

// A database is the memory store or PostgreSQL.
type database interface {
	store.Store
	driver.Arbiter
	driver.Witness
}

// A lossyStore refuses or loses some commits of transactions, or their answers, or applies them late.
type lossyStore struct {
	database
	promises atomic.Int64 // on which commits have depended
	bug      string
	commits  atomic.Int64
}

func (s *lossyStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(2 * time.Millisecond)
	return s.database.Commit(ctx, b)
}

func (s *lossyStore) CommitAll(ctx context.Context, b driver.Batch) error {
	for i := 0; i < len(b.Writes) && s.bug == noMarker; i++ {
		b.Writes[i].Transaction += "!"
		b.Writes[i].Results = append(slices.Clip(b.Writes[i].Results), driver.Result{Key: driver.CommitKey(b.Writes[i].Transaction)})
	}
	for _, w := range b.Writes {
		s.promises.Add(int64(len(w.Promises)))
	}
	if s.bug == uncheckedFind {
		b.Reads = nil
	}
	commit := func() error { return s.database.CommitAll(context.WithoutCancel(ctx), b) }
	time.Sleep(2 * time.Millisecond)
	switch s.commits.Add(1) % 20 {
	case 0:
	case 3:
		return driver.Refusals{len(b.Writes) - 1: store.ErrAborted}
	case 7:
		_ = commit()
	case 14:
		time.AfterFunc(3*time.Millisecond, func() { _ = commit() })
	default:
		return commit()
	}
	if s.bug == earlyRelease {
		return nil
	}
	return store.ErrUnknown
}

type walletApp struct {
	types   [2]*entity.Type[int]
	ops     [2]map[string]entity.Op[int, walletOp, wallets]
	indexes [2]*entity.Index[int, int]
	bug     string
	spreads atomic.Int64
	nodes   sync.Map // by troupe.ID: the context of its Join
}

func newWalletApp(bug string) *walletApp {
	a := &walletApp{bug: bug, types: [2]*entity.Type[int]{
		entity.Stored[int]("stored"),
		entity.EventSourced("sourced", func(n *int, e any) { *n += e.(int) }, entity.Event[int]("added")),
	}}
	for i, typ := range a.types {
		view := entity.View(typ, "view", func(n *int, op walletOp) (seen wallets, _ error) { seen[op.From] = *n; return seen, nil })
		rough := entity.View(typ, "rough", func(n *int, op walletOp) (seen wallets, _ error) { seen[op.From] = roughly(*n); return seen, nil }).Optimistic()
		a.ops[i] = map[string]entity.Op[int, walletOp, wallets]{
			"rough": entity.Op[int, walletOp, wallets](rough), "glance": entity.Transaction(typ, "glance", a.peek),
			"view": entity.Op[int, walletOp, wallets](view), "deposit": entity.Method(typ, "deposit", a.deposit),
			"transfer": entity.Transaction(typ, "transfer", a.transfer), "audit": entity.Transaction(typ, "audit", a.audit),
			"peek": entity.Transaction(typ, "peek", a.peek), "find": entity.Transaction(typ, "find", a.find),
			"spread": entity.Transaction(typ, "spread", a.spread), "panic": entity.Method(typ, "panic", a.depositAndPanic),
			"gather": entity.Transaction(typ, "gather", a.gather), "increment": entity.Method(typ, "increment", a.increment), "set": entity.Method(typ, "set", a.set),
		}
		a.indexes[i] = entity.NewIndex(typ, "tens", func(n *int) ([]entity.IndexKey, int) { return []entity.IndexKey{{*n / 10}}, *n })
	}
	return a
}

// call reaches the wallet op.From through the node of on.
func (a *walletApp) call(ctx, on context.Context, op walletOp) (wallets, error) {
	return a.ops[op.From%2][op.Kind](ctx, a.types[op.From%2].From(on).WithTimeout(10*time.Second), fmt.Sprint(op.From), op)
}

func (*walletApp) deposit(n *int, c entity.Ctx, op walletOp) (seen wallets, _ error) {
	if op.From%2 == 0 {
		*n += op.Sum
	} else {
		c.Emit(op.Sum)
	}
	if *n < 0 {
		return seen, errOverdrawn
	}
	seen[op.From] = *n
	return seen, nil
}

func (a *walletApp) transfer(n *int, c entity.Ctx, op walletOp) (wallets, error) {
	if op.Sum%3 == 0 { // its lock must be upgraded
		_, _ = a.call(c, c, walletOp{Kind: "view", From: op.To})
	}
	seen, err := a.call(c, c, walletOp{Kind: "deposit", From: op.To, Sum: op.Sum})
	if err == nil {
		_, err = a.deposit(n, c, walletOp{From: op.From, Sum: -op.Sum})
	}
	seen[op.From] = *n
	return seen, err
}

func (a *walletApp) peek(n *int, c entity.Ctx, op walletOp) (wallets, error) {
	_, _ = a.deposit(n, c, walletOp{From: op.From, Sum: 1})
	defer time.Sleep(time.Millisecond)
	if op.Kind == "glance" {
		return a.call(c, c, walletOp{Kind: "rough", From: op.To})
	}
	return a.call(c, c, walletOp{Kind: "view", From: op.To})
}

func (a *walletApp) find(n *int, c entity.Ctx, op walletOp) (seen wallets, _ error) {
	_, _ = a.deposit(n, c, walletOp{From: op.From, Sum: 1})
	for i, index := range a.indexes {
		for e, err := range index.Find(c, a.types[i].On(c), entity.IndexQuery{Reverse: op.Sum < 0}) {
			if err != nil {
				return seen, fmt.Errorf("%w: %w", entity.ErrTemporary, err)
			}
			seen[e.ID[0]-'0'] = e.Value
		}
		time.Sleep(time.Millisecond)
	}
	return seen, nil
}

func (a *walletApp) audit(n *int, c entity.Ctx, op walletOp) (seen wallets, _ error) {
	ctx := context.Context(c)
	if a.bug == unlockedRead {
		var cancel func()
		joined, _ := a.nodes.Load(c.Node()) // its clients know no transaction
		ctx, cancel = context.WithTimeout(joined.(context.Context), 20*time.Millisecond)
		defer cancel()
	}
	seen[op.From] = *n
	for i := range seen {
		if i == op.From {
			continue
		}
		one, err := a.call(ctx, ctx, walletOp{Kind: "view", From: i})
		if err != nil {
			return seen, err
		}
		seen[i] = one[i]
		time.Sleep(3 * time.Millisecond)
	}
	return seen, nil
}

// settle repeats an operation under its key. It returns nil if the outcome stays unknown.
func (a *walletApp) settle(ctx context.Context, c *troupetest.Cluster[context.Context], op walletOp) any {
	for try := range 200 {
		seen, err := a.call(ctx, c.App((op.To+try)%c.Size()), op)
		if err == nil || errors.Is(err, errOverdrawn) {
			return walletResult{seen, err != nil}
		}
		time.Sleep(time.Duration(try*(1+op.To)) * 10 * time.Millisecond)
	}
	return nil
}

type walletCluster = troupetest.Cluster[context.Context]

func startWallets(t *testing.T, app *walletApp, db store.Store, options ...troupetest.Option) *walletCluster {
	return troupetest.New(t, 3, func(n *troupe.Node) (context.Context, error) {
		joined, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 4}, app.types[0], app.types[1])
		app.nodes.Store(n.ID(), joined)
		return joined, err
	}, append(options, func(_ int, c *troupe.Config) { c.Store = db })...)
}

// walletHistory runs random operations until disturb returns. Each client pauses for up to 150 units between them.
func walletHistory(t *testing.T, seed uint64, app *walletApp, c *walletCluster, unit time.Duration, disturb func()) []porcupine.Operation {
	var clock atomic.Int64
	var stop atomic.Bool
	var clients sync.WaitGroup
	histories := make([][]porcupine.Operation, 5)
	for i := range histories {
		clients.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			for n := 0; !stop.Load(); n++ {
				kinds, pair := []string{"transfer", "transfer", "transfer", "transfer", "peek", "peek", "glance", "glance", "glance", "find", "audit", "view", "view", "deposit", "spread", "gather"}, random.Perm(4)
				op := walletOp{kinds[random.IntN(len(kinds))], pair[0], pair[1], random.IntN(61) - 30}
				if op.Kind == "deposit" {
					op.Sum = 1
				}
				if time.Now().Unix()%2 == 0 {
					op = nextBurst(i, op)
				}
				record := porcupine.Operation{ClientId: i, Input: op, Call: clock.Add(1), Return: math.MaxInt64}
				began := time.Now()
				record.Output = app.settle(entity.WithKey(t.Context(), fmt.Sprint(i, n)), c, op)
				record.Metadata = fmt.Sprintf("at %s for %v", began.Format("04:05.000"), time.Since(began))
				if record.Output != nil {
					record.Return = clock.Add(1)
				} else if app.bug == "" {
					t.Errorf("seed %d: %v has no outcome", seed, op)
				}
				histories[i] = append(histories[i], record)
				time.Sleep(time.Duration(random.IntN(150)) * unit)
			}
		})
	}
	disturb()
	stop.Store(true)
	clients.Wait()
	return slices.Concat(histories...)
}

// nextBurst has three clients start one kind of transaction at the same moment and wallet, which gives shared locks and
// chains. The others look at that wallet meanwhile.
func nextBurst(client int, op walletOp) walletOp {
	const every, hot = 200 * time.Millisecond, 2 // the last in the order of locks
	time.Sleep(time.Until(time.Now().Truncate(every).Add(every)))
	if client == 2 && op.Sum > 10 { // it reads beside the others' locks
		return walletOp{Kind: "glance", From: 1, To: hot}
	}
	if client >= 3 {
		time.Sleep(time.Millisecond)
		return walletOp{Kind: "view", From: hot, To: op.To}
	}
	kinds := []string{"transfer", "peek", "transfer", "find", "transfer"}
	return walletOp{kinds[time.Now().Nanosecond()/int(every)], (hot + 1 + client) % 4, hot, []int{1, 1, 1, -1, -1, -2, 2, 3}[op.Sum&7]}
}

func disturbWallets(t *testing.T, app *walletApp, c *troupetest.Cluster[context.Context], random *rand.Rand) {
	for _, fault := range random.Perm(4) {
		node := random.IntN(3)
		for i := range 4 {
			region := app.types[i%2].From(c.App(node)).Region()
			_ = region.Move(t.Context(), region.ShardOf(fmt.Sprint(i)), c.Address((node+i)%3)) // it may be moving already
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
		}
		if fault < 2 {
			c.Partition(node)
			time.Sleep(time.Duration(2+fault*30) * time.Second)
			c.Heal()
		} else if fault == 2 {
			c.Kill(node)
		}
		_ = c.Leave(node) // it may have ended
		if err := c.Restart(node); err != nil {
			t.Error(err)
		}
	}
}

func checkWallets(t *testing.T, seed uint64, bug string, options ...troupetest.Option) porcupine.CheckResult {
	var history []porcupine.Operation
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // lets commits end
		app, db := newWalletApp(bug), &lossyStore{database: store.NewMemory(), bug: bug}
		c := startWallets(t, app, db, options...)
		history = walletHistory(t, seed, app, c, time.Millisecond, func() { disturbWallets(t, app, c, rand.New(rand.NewPCG(seed, 100))) })
		if bug == "" && db.promises.Load() == 0 {
			t.Errorf("seed %d has used no promise", seed)
		}
	})
	if bug == "" && len(history) < 500 {
		t.Errorf("seed %d has only %d operations", seed, len(history))
	}
	result := porcupine.CheckOperationsTimeout(walletModel, history, 2*time.Minute)
	t.Logf("seed %d: %d operations: %s", seed, len(history), result)
	if bug == "" && result == porcupine.Illegal {
		logViolation(t, history)
	}
	return result
}

// logViolation shows the end of the longest legal order, and each client's operation that cannot follow it.
func logViolation(t *testing.T, history []porcupine.Operation) {
	_, info := porcupine.CheckOperationsVerbose(walletModel, history, 2*time.Minute)
	longest := slices.MaxFunc(info.PartialLinearizations()[0], func(a, b []int) int { return len(a) - len(b) })
	state := walletModel.Init()
	for n, i := range longest {
		_, state = walletModel.Step(state, history[i].Input, history[i].Output)
		if n >= len(longest)-12 {
			t.Logf("%v gives %v", history[i], state)
		}
	}
	shown := map[int]bool{}
	for i, op := range history {
		if !shown[op.ClientId] && !slices.Contains(longest, i) {
			shown[op.ClientId] = true
			t.Logf("cannot follow: %v", op)
		}
	}
}

func TestTransactionsAreStrictlySerializable(t *testing.T) {
	for seed := range uint64(3) {
		if result := checkWallets(t, seed, ""); result != porcupine.Ok {
			t.Errorf("seed %d: %s", seed, result)
		}
		if testing.Short() {
			break
		}
	}
}

func TestPlantedBugsInTransactionsAreFound(t *testing.T) {
	for _, bug := range []string{noMarker, earlyRelease, uncheckedFind, unlockedRead} {
		t.Run(bug, func(t *testing.T) {
			for seed := range uint64(20) {
				if checkWallets(t, seed, bug) == porcupine.Illegal {
					return
				}
			}
			t.Error("no history shows the bug")
		})
	}
}
