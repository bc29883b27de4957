//go:build full || acceptance

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

func TestReshard(t *testing.T) {
	t.Parallel()
	for name, url := range map[string]func(*testing.T) string{
		"sqlite": func(t *testing.T) string {
			tier.Need(t, tier.Long)
			return "sqlite:" + filepath.Join(t.TempDir(), "db")
		},
		"postgres": func(t *testing.T) string { return pgtest.New(t).URL() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := url(t)
			if err := migrate(t.Context(), url, ""); err != nil {
				t.Fatal(err)
			}
			testReshard(t, url)
		})
	}
}

// testReshard runs many cases at once, whatever -parallel is, because they mostly wait.
func testReshard(t *testing.T, url string) {
	cases := map[string]func(*resharding){
		"KeepsOpenWork": reshardKeepsOpenWork, "KeepsProjectionsInOrder": reshardKeepsProjectionsInOrder,
		"ChangesTheFunction": reshardChangesTheFunction, "Refusals": reshardRefusals, "Interrupted": reshardInterrupted,
		"FencesANodeThatMissedTheStop": reshardFencesANodeThatMissedTheStop, "FailingEvent": reshardWithAFailingEvent,
		"DeletedEvents": reshardWithDeletedEvents, "KeepsStates": reshardKeepsStates, "TwoCommands": reshardWithTwoCommands,
		"RaisesEpochs": reshardRaisesEpochs,
	}
	db, err := openExisting(t.Context(), url, "", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	atOnce := 8 // more clusters than this overload two cores under the race detector
	if strings.HasPrefix(url, "sqlite:") {
		atOnce = 4 // the clusters share the file's one writer
	}
	done, running := make(chan bool), make(chan struct{}, atOnce)
	for name, test := range cases {
		for placed, ring := range map[string]bool{"coordinator": false, "ring": true} {
			go func() {
				running <- struct{}{}
				defer func() { <-running }()
				done <- t.Run(name+"/"+placed, func(t *testing.T) { test(newResharding(t, url, db, ring)) })
			}()
		}
	}
	for range 2 * len(cases) {
		<-done
	}
}

var (
	purseLimit = entity.NewLimit("bank", entity.Total(3))
	purseNotes = entity.NewStream[string]("notes")
	retrySoon  = entity.Backoff(200*time.Millisecond, 500*time.Millisecond)
	purseTask  = entity.NewTask[int, int]("bonus", retrySoon)
	bonusDone  = entity.Method(purses, "bonus", func(_ *int, c entity.Ctx, r entity.Result[int]) (int, error) {
		c.Emit(pursePaid{r.Value})
		return 0, r.Err
	})
	planPurse = entity.Method(purses, "plan", func(_ *int, c entity.Ctx, _ int) (int, error) {
		payPurse.Remind(c, "interest", deliver.After(time.Second), 100)
		entity.Start(c, purseTask.With(purseLimit.For("")), 10_000, bonusDone)
		return 0, nil
	})
)

// behindGate fails until the gate is open.
func (r *resharding) behindGate(_ context.Context, cents int) (int, error) {
	if !r.gate.Load() {
		return 0, errors.New("not yet")
	}
	return cents, nil
}

func (r *resharding) payday(w workflow.Ctx, id string) (int, error) {
	note := func(text string) error {
		_, err := workflow.Step(w, text, func(ctx context.Context) (int, error) { return 0, purseNotes.Write(ctx, text) })
		return err
	}
	if err := errors.Join(note("before"), workflow.Sleep(w, "wait", time.Second)); err != nil {
		return 0, err
	}
	cents, err := workflow.Step(w, "wage", func(ctx context.Context) (int, error) { return r.behindGate(ctx, 1000) }, purseLimit.For(""), retrySoon)
	if err := errors.Join(err, note("after")); err != nil {
		return 0, err
	}
	return workflow.Call(w, "pay", payPurse, id, cents)
}

// startAll starts a node with every kind of type.
func (r *resharding) startAll(shards int) (*troupe.Node, *entity.Client[int], *workflow.Runs[string, int]) {
	n, s := r.start(), r.sharding(shards)
	r.check(errors.Join(purseLimit.Join(n, s), purseNotes.Join(n, s), purseTask.Join(n, r.behindGate, s)))
	c := r.join(n, s)
	runs, err := workflow.New("payday", r.payday).Join(n, s)
	r.check(err)
	return n, c, runs
}

// Work that is open at the change ends once: github.com/vitessio/vitess/issues/20002 lost it. A
// reader keeps its cursor: github.com/vitessio/vitess/issues/15400.
func reshardKeepsOpenWork(r *resharding) {
	ids, cursors := purseIDs(*reshardEntities), map[string]int64{}
	n, c, runs := r.startAll(4)
	r.pay(c, ids, "first", 1)
	r.each(ids, func(id string) error { return runs.Start(r.ctx, id, id) })
	for _, id := range ids {
		for chunk, err := range purseNotes.Read(r.ctx, runs, id, 0) {
			r.check(err)
			cursors[id] = chunk.Cursor
			if chunk.Value == "before" {
				break
			}
		}
	}
	r.each(ids, func(id string) error {
		_, err := planPurse(r.ctx, c, id, 0)
		return errors.Join(err, payPurse.SendDurable(r.ctx, c, id, 100_000))
	})
	r.eventually("the stored count of the task", 4, func() any { return r.record("task.bonus").Shards })
	r.stop(n)

	types := []string{"purse", "workflow.payday", "task.bonus", "stream.notes"}
	for _, typ := range types {
		r.command(typ, 7, 0, typ+" has 7 shards")
	}
	r.command("limit.bank", 7, exitFailure, "a limit has one shard")
	r.gate.Store(true)
	n, c, runs = r.startAll(0)
	_, other, _ := r.startAll(7)
	r.pay(other, ids, "first", 1)
	r.pay(c, ids, "second", 10)
	r.wantCents(c, ids, 111_111)
	for _, id := range ids {
		last := ""
		for chunk, err := range purseNotes.Read(r.ctx, runs, id, cursors[id]) {
			r.check(err)
			last = chunk.Value
		}
		r.equal("the last chunk of "+id, last, "after")
	}
	for _, region := range shard.Regions(n) {
		if name := region.TypeName(); name != "limit.bank" {
			r.equal("the shard of p1 in "+name, region.ShardOf("p1"), placement.JavaHash("p1", 7))
			r.equal("the shard of p3 in "+name, region.ShardOf("p3"), placement.JavaHash("p3", 7))
		}
	}
}

var (
	tabs    = entity.Stored[int]("tab", entity.Changes(), entity.Attempts(1))
	tabSum  = entity.View(tabs, "sum", func(n *int, _ entity.None) (int, error) { return *n, nil })
	tabAdd  = entity.Method(tabs, "add", addToTab)
	tabSlow = entity.Method(tabs, "remind", func(_ *int, c entity.Ctx, _ int) (int, error) {
		tabAdd.Remind(c, "yearly", deliver.After(365*24*time.Hour), 1)
		return 0, nil
	})
)

func addToTab(n *int, c entity.Ctx, cents int) (int, error) {
	if cents >= 100 && !entity.Get[*atomic.Bool](c).Load() {
		return 0, errors.New("closed")
	}
	*n += cents
	return *n, nil
}

// Fewer shards keep stored states, their changes, the listing and dead letters. Removed partitions
// have stayed assigned (github.com/Azure/durabletask/pull/683) and refused offsets
// (github.com/apache/pinot/issues/6539), and reminders were duplicated (github.com/dapr/dapr/issues/5123).
func reshardKeepsStates(r *resharding) {
	ids, model := purseIDs(*reshardEntities), r.newReadModel()
	start := func(shards int) (*troupe.Node, *entity.Client[int]) {
		n := r.start()
		c, err := tabs.Join(n, r.sharding(shards))
		r.check(err)
		return n, c.WithTimeout(2 * time.Minute)
	}
	n, c := start(7)
	r.each(ids, func(id string) error {
		_, added := tabAdd(entity.WithKey(r.ctx, "first"), c, id, 1)
		_, reminded := tabSlow(r.ctx, c, id, 0)
		return errors.Join(added, reminded)
	})
	r.check(tabAdd.SendDurable(r.ctx, c, "p1", 100))
	letter := r.awaitDeadLetter(n)
	r.stop(n)
	r.command("tab", 2, 0)
	r.command("tab", 2, 0)

	r.gate.Store(true)
	n, c = start(0)
	r.each(ids, func(id string) error {
		repeated, err := tabAdd(entity.WithKey(r.ctx, "first"), c, id, 1)
		sum, addErr := tabAdd(r.ctx, c, id, 10)
		reminders, listErr := r.db.Reminders(r.ctx, r.storeRing("tab"), id, "", 10)
		if repeated != 1 || sum != 11 || len(reminders) != 1 {
			err = errors.Join(err, fmt.Errorf("%s: the sums are %d and %d, with %d reminders; want 1, 11 and 1", id, repeated, sum, len(reminders)))
		}
		return errors.Join(err, addErr, listErr)
	})
	r.check(model.join(n, c, "changes").CatchUp(r.ctx))
	model.wantInOrder("changes", ids, 2)
	var listed []string
	for id, err := range c.IDs(r.ctx, "") {
		r.check(err)
		listed = append(listed, id)
	}
	r.equal("the listed IDs", listed, slices.Sorted(slices.Values(ids)))
	r.check(deliver.Retry(r.ctx, n, letter))
	r.eventually("the sum after the dead letter", "[111 <nil>]", func() any {
		sum, err := tabSum(r.ctx, c, "p1", entity.None{})
		return []any{sum, err}
	})
	r.equal("the hosted shards", len(c.Region().Hosted()), 2)
}

func (r *resharding) awaitDeadLetter(n *troupe.Node) (id int64) {
	r.eventually("dead letters", 1, func() any {
		letters, err := deliver.DeadLetters(r.ctx, n, 0, 10)
		r.check(err)
		for _, l := range letters {
			id = l.ID
		}
		return len(letters)
	})
	return id
}

func (r *resharding) wantLayoutError(err error, texts ...string) {
	r.Helper()
	if !errors.Is(err, shard.ErrLayout) {
		r.Fatalf("got %v, want ErrLayout", err)
	}
	r.contains(err.Error(), texts...)
}

// A changed count was accepted without the data: github.com/temporalio/temporal/issues/61,
// github.com/cadence-workflow/cadence/issues/2113.
func reshardChangesTheFunction(r *resharding) {
	ids, murmur := purseIDs(*reshardEntities), r.sharding(0)
	murmur.ShardOf = placement.Murmur2
	n := r.start()
	c := r.join(n, r.sharding(4))
	r.pay(c, ids, "first", 1)
	if !r.ring {
		r.check(c.Region().Move(r.ctx, "1", n.ID().Address))
		r.eventually("pins", 1, func() any { return r.pins() })
	}
	r.stop(n)
	r.command("purse", 4, 0)
	r.equal("pins", r.pins(), 0)

	n = r.start()
	_, err := purses.Join(n, r.sharding(9))
	r.wantLayoutError(err, "stored with 4 shards, declared with 9", "troupe reshard --cluster "+r.name+" URL purse 9")
	r.stop(n)
	n = r.start()
	c = r.join(n, murmur)
	r.pay(c, ids, "first", 1)
	r.pay(c, ids, "second", 10)
	r.wantCents(c, ids, 11)
	_, err = purses.Join(r.start(), r.sharding(4))
	r.wantLayoutError(err, "ShardOf differs", "troupe reshard")
}

func (r *resharding) pins() int {
	pins, err := r.db.List(r.ctx, r.storeRing("purse").Shard(shardlayout.PinsShard), "", 10)
	r.check(err)
	return len(pins)
}

type touchShard struct{ Reply actor.Reply[bool] }

func (m touchShard) WithReply(r actor.Reply[bool]) touchShard { m.Reply = r; return m }

// storeByShard makes one entity of a new type store data under its shard.
func (r *resharding) storeByShard(n *troupe.Node, name, id string, remember bool) {
	typ := shard.Type[touchShard]{
		Name: name, Shards: 3, Remember: remember, Ring: r.sharding(0).Ring,
		Protocol: wire.MustProtocol[touchShard](wire.Request("touch", touchShard{})),
		Start: func(c *actor.Ctx[touchShard]) (actor.Behavior[touchShard], error) {
			state, err := shard.StateOf(c)
			if err == nil && !remember {
				_, err = state.Put(c, "key", 0, []byte("value"))
			}
			return func(c *actor.Ctx[touchShard], m touchShard) error { return m.Reply.Send(c, true) }, err
		},
	}
	refs, err := shard.Join(n, typ)
	for errors.Is(err, store.ErrUnknown) && r.ctx.Err() == nil { // Join waits only 5 s for the database that all cases share
		refs, err = shard.Join(n, typ)
	}
	r.check(err)
	_, err = actor.Ask(r.ctx, refs.Ref(id), touchShard{})
	r.check(err)
}

// After a change of the function, remembered entities ran twice (github.com/akka/akka-core/issues/22289)
// or were forgotten (github.com/akka/akka-core/issues/25809).
func reshardRefusals(r *resharding) {
	n := r.start()
	r.pay(r.join(n, r.sharding(4)), purseIDs(2), "first", 1)
	r.storeByShard(n, "remembered", "a", true)
	r.storeByShard(n, "state", "polygenelubricants", false)
	revisions := func() (all []store.Revision) {
		for _, typ := range []string{"purse", "remembered", "state", "unknown"} {
			_, at, err := shardlayout.Read(r.ctx, r.db, r.storeRing(typ))
			r.check(err)
			all = append(all, at)
		}
		return all
	}
	before := revisions()
	r.command("purse", 7, exitFailure, "stop all nodes", n.ID().Address.String())
	r.stop(n)
	r.command("remembered", 7, exitFailure, "Remember", "remembered/")
	r.command("state", 7, exitFailure, "StateOf", "shard -2")
	r.command("unknown", 7, exitFailure, `no stored type "unknown"`, r.name)
	r.command("purse", 0, exitUsage, "use 1 to 1048576")
	r.command("purse", -1, exitUsage)
	r.command("purse", 2_000_000, exitUsage, "use 1 to 1048576")
	var out strings.Builder
	code := run(r.ctx, nil, []string{"reshard", "--cluster", r.name, r.url, "purse", "7"}, strings.NewReader("n\n"), &out, &out)
	r.equal("the exit code", code, exitFailure)
	r.contains(out.String(), "declare the new count", "from 4 to 7 shards", "nothing was changed")
	out.Reset()
	code = run(r.ctx, nil, []string{"reshard", "--cluster", "typo", r.url, "purse", "7"}, nil, &out, &out)
	r.equal("the exit code for a wrong cluster", code, exitFailure)
	r.contains(out.String(), "other clusters in the database", r.name)
	r.equal("the revisions of the records", revisions(), before)

	old := r.record("purse")
	err := r.reshardOn(r.ctx, 7, func(write string) {
		if write == shardlayout.Key && r.record("purse").Next != 0 { // a node that has missed the stop writes before the fence
			_, err := r.db.Put(r.ctx, driver.Ownership{Shard: r.storeRing("purse").Shard("-4"), Epoch: driver.Epoch{Term: 1}}, "state/a/b", 0, nil)
			r.check(err)
		}
	})
	r.contains(fmt.Sprint(err), "StateOf")
	r.equal("the record", r.record("purse"), old)
}

// An observedStore calls a function after each write, except for the claims of most shards.
type observedStore struct {
	store.Store
	after func(write string)
}

func (s observedStore) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	defer s.after(t.Shard.ID)
	return s.Store.Put(ctx, t, key, at, value)
}

func (s observedStore) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	defer s.after("term")
	return s.Store.RaiseTerm(ctx, r, atLeast)
}

func (s observedStore) Claim(ctx context.Context, t driver.Ownership) error {
	if t.Shard.ID == "0" || t.Shard.ID == shardlayout.PinsShard {
		defer s.after(t.Shard.ID)
	}
	return s.Store.Claim(ctx, t)
}

func (r *resharding) reshardOn(ctx context.Context, shards int, after func(write string)) error {
	var db store.Store = observedStore{r.db, after}
	if cutter, ok := r.db.(driver.Cutter); ok {
		db = struct {
			store.Store
			driver.Cutter
		}{db, cutter}
	}
	a := &app{client{timeout: time.Minute}, terminal{stdout: io.Discard, stderr: io.Discard, yes: true}}
	return a.reshard(ctx, drivers.Store{}, db, r.storeRing("purse"), shards)
}

func reshardInterrupted(r *resharding) {
	ids, model := purseIDs(6), r.newReadModel()
	r.seed(ids, 4)
	for kill, interrupted := 1, true; interrupted; kill++ {
		ctx, cancel := context.WithCancel(r.ctx)
		var writes atomic.Int64
		shards := 7 + kill
		interrupted = nil != r.reshardOn(ctx, shards, func(string) {
			if writes.Add(1) == int64(kill) {
				cancel()
			}
		})
		cancel()
		if r.record("purse").Next != 0 {
			n := r.start()
			_, err := purses.Join(n, r.sharding(0))
			r.wantLayoutError(err, "unfinished", fmt.Sprint("troupe reshard --cluster ", r.name, " URL purse ", shards))
			r.stop(n)
			r.command("purse", 16, exitFailure, fmt.Sprint("a change to ", shards, " shards is unfinished"))
		}
		r.command("purse", shards, 0)
		r.equal("the record", r.record("purse"), shardlayout.Record{Shards: shards, Generation: kill, AnyFunction: true})

		n := r.start()
		c := r.join(n, r.sharding(shards))
		r.pay(c, ids, fmt.Sprint(kill), 1)
		r.wantCents(c, ids, 1+kill)
		if !interrupted {
			r.check(model.join(n, c, "all").CatchUp(r.ctx))
			model.wantInOrder("all", ids, 1+kill)
			r.equal("the command has five writes or more", kill >= 5, true)
		}
		r.stop(n)
	}
}

// A command that is overtaken by another changes nothing that the nodes need, however late it goes
// on. Concurrent migrations have never completed: github.com/dapr/dapr/issues/2889.
func reshardWithTwoCommands(r *resharding) {
	ids, model := purseIDs(6), r.newReadModel()
	r.seed(ids, 4)
	var n *troupe.Node
	var c *entity.Client[int]
	overtake := sync.OnceFunc(func() {
		r.command("purse", 7, 0)
		n = r.start()
		s := r.sharding(7)
		if r.ring {
			s.Ring.Lease = 0 // the late command releases the lease, which the next renewal notices
		}
		c = r.join(n, s)
		r.pay(c, ids, "second", 1)
	})
	err := r.reshardOn(r.ctx, 7, func(string) { overtake() })
	r.contains(fmt.Sprint(err), "another command")
	r.equal("the record", []int{r.record("purse").Shards, r.record("purse").Generation, r.record("purse").Next}, "[7 1 0]")
	r.pay(c, ids, "third", 1)
	r.wantCents(c, ids, 3)
	r.check(model.join(n, c, "all").CatchUp(r.ctx))
	model.wantInOrder("all", ids, 3)
}

func TestReshardChecksItsArguments(t *testing.T) {
	c, missing := &cluster{t: t}, filepath.Join(t.TempDir(), "missing.db")
	c.want("reshard sqlite:"+missing+" purse 7", exitFailure, "missing.db")
	if _, err := os.Stat(missing); err == nil {
		t.Error("the command has created a database")
	}
	c.want("reshard sqlite:"+missing+" purse many", exitUsage, "not a number")
	c.want("reshard sqlite:"+missing+" purse 7 --schema app", exitUsage, "--schema")
	c.want("reshard purse sqlite:"+missing+" 7", exitUsage, "URL")
	c.want("reshard mysql://db purse 7", exitUsage, "unknown database")
}
