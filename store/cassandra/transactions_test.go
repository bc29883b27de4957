//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

func (k keyspace) transactions(t *testing.T) {
	tests := map[string]func(*testing.T){
		"Readers":           k.readersResolve,
		"LaterMessagesWait": k.laterMessagesWait,
		"Largest":           k.largestTransaction,
		"RepeatedCancel":    k.cancelAfterTransaction,
		"Refused":           k.refusedTransaction,
		"ManyKeys":          k.manyKeys,
		"RivalKeys":         k.rivalKeys,
		"Transfers":         k.transfers,
	}
	for _, m := range []mishap{lostRequest, lostAnswer, lateRequest, pausedWriter, crashedWriter} {
		tests[string(m)] = func(t *testing.T) { k.interruptEachStep(t, m) }
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func withMarker(w driver.Write, transaction, data string) driver.Write {
	w.Results = append(slices.Clip(w.Results), driver.Result{Key: driver.CommitKey(transaction), Data: []byte(data), TTL: time.Hour})
	return w
}

func together(name string, writes ...driver.Write) driver.Batch {
	b := batch(name, 1)
	for _, w := range writes {
		w.Transaction = name
		b.Writes = append(b.Writes, withMarker(w, name, "committed"))
	}
	return b
}

type mishap string

const (
	lostRequest   mishap = "LostRequest"
	lostAnswer    mishap = "LostAnswer"
	lateRequest   mishap = "LateRequest" // arrives after its call has timed out
	pausedWriter  mishap = "PausedWriter"
	crashedWriter mishap = "CrashedWriter"
)

// An interruption lets a mishap strike one step of a cluster's next transaction.
type interruption struct {
	mishap          mishap
	cluster         string
	step            int32
	everyWrite      bool // is a step, not only the transactions on entities and claims
	steps           atomic.Int32
	reached, resume chan struct{}
}

func (in *interruption) fault(request []byte) servertest.Fault {
	if in == nil || !bytes.Contains(request, []byte(in.cluster)) {
		return servertest.Deliver
	}
	if in.mishap == crashedWriter && in.steps.Load() >= in.step {
		return servertest.LoseRequest
	}
	isStep := in.everyWrite || isTransaction(request, "ann", "bob", "cy", "reader") || bytes.Contains(request, []byte("\x06unique"))
	if !isStep {
		return servertest.Deliver
	}
	if step := in.steps.Add(1); step != in.step {
		return servertest.Deliver
	}
	switch in.mishap {
	case lostAnswer:
		return servertest.LoseAnswer
	case lateRequest, pausedWriter:
		close(in.reached)
		<-in.resume
		return servertest.Deliver
	default:
		return servertest.LoseRequest
	}
}

// An interrupter is a store that commits one transaction at a time.
type interrupter struct {
	db      *cassandra.Store
	current atomic.Pointer[interruption]
}

func (k keyspace) newInterrupter(t *testing.T) *interrupter {
	x := new(interrupter)
	x.db = k.openFaulty(t, func(request []byte) servertest.Fault { return x.current.Load().fault(request) })
	return x
}

// start returns when the commit has ended or is paused. finish delivers a delayed request, and returns the result.
func (x *interrupter) start(ctx context.Context, in *interruption, b driver.Batch) (finish func() error) {
	in.cluster, in.reached, in.resume = b.TypeID().Cluster, make(chan struct{}), make(chan struct{})
	x.current.Store(in)
	ctx, cancel := context.WithCancel(ctx)
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err = x.db.CommitAll(ctx, b)
	}()
	select {
	case <-in.reached:
	case <-ended:
	}
	if in.mishap == lateRequest {
		cancel()
		<-ended
	}
	return func() error {
		defer cancel()
		close(in.resume)
		<-ended
		return err
	}
}

// activate claims entities as their owner would, so that their next write takes no further step.
func (f *fixture) activate(ids ...string) {
	for _, id := range ids {
		f.load(id, 0)
	}
}

// askOutcome does what an entity in doubt does.
func (f *fixture) askOutcome(id string, after int64, transaction string) (committed bool) {
	err := f.outcome(f.db, withMarker(write(f.owner, id, after, 0), transaction, "aborted"))
	found := must(f.db.Results(f.Context(), f.ring, []driver.ResultQuery{{Entity: id, Key: driver.CommitKey(transaction)}}))
	committed = string(found[0].Data) == "committed"
	f.equal("the marker was refused", errors.Is(err, store.ErrConflict), committed)
	return committed
}

// interruptEachStep swaps the unique keys of two entities. The participant also handles a message and sends one.
func (k keyspace) interruptEachStep(t *testing.T, m mishap) {
	f, x := newFixture(t, k.open(t)), k.newInterrupter(t)
	f.commit(f.keyed("ann", 0, "0"), f.keyed("bob", 0, "1"))
	ids, swaps, outcomes := []string{"ann", "bob"}, int64(0), ""
	for step, more := int32(1), true; more; step++ {
		f.send(text("bob", "in"))
		name, in := fmt.Sprint("step ", step), &interruption{mishap: m, step: step, everyWrite: *large}
		ann, bob := f.keyed("ann", 1+swaps, fmt.Sprint((swaps+1)%2)), f.keyed("bob", 1+swaps, fmt.Sprint(swaps%2))
		bob.Mail = driver.Mail{Acks: acks(f.receive("bob")[:1]), Outbox: []driver.Message{text("reader", name)}}
		finish := x.start(t.Context(), in, together(name, ann, bob))
		committed := f.askOutcome(ids[step%2], 1+swaps, name)
		if committed {
			swaps++
		}
		f.equal(name+": messages sent", len(f.receive("reader")), swaps)
		err := finish()
		f.equal(fmt.Sprint(name, ": the result agrees: ", err), errors.Is(err, store.ErrUnknown) || committed == (err == nil), true)
		first, second := ids[swaps%2], ids[(swaps+1)%2]
		f.equal(name+": entries", f.entries(), []string{"0=" + first, "1=" + second})
		f.equal(name+": owners", f.keyOwner("0")+f.keyOwner("1"), first+second)
		f.equal(name+": a third takes a key", f.outcome(f.db, f.keyed("eve", 0, "1")), store.ErrKeyTaken)
		f.equal(name+": heads", []int64{f.load("ann", 0).Head, f.load("bob", 0).Head}, []int64{1 + swaps, 1 + swaps})
		f.equal(name+": inboxes", []int{len(f.receive("bob")), len(f.receive("reader"))}, []int64{int64(step) - swaps, swaps})
		f.equal(name+": feed", len(f.feed()), 2+2*swaps)
		outcomes += fmt.Sprint(" ", committed)
		more = in.steps.Load() >= step
	}
	t.Log("committed:", outcomes)
}

// laterMessagesWait crashes a transaction's writer at each step. The second write carries the messages of all three
// entities, so what the third sends afterwards must not arrive first.
func (k keyspace) laterMessagesWait(t *testing.T) {
	db, x := k.open(t), k.newInterrupter(t)
	const firstApply = 5 // after three prepared writes and the decision
	for step := int32(firstApply); step < firstApply+4; step++ {
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			f := newFixture(t, db)
			f.activate("ann", "bob", "cy")
			bob, later := write(f.owner, "bob", 0, 1), write(f.owner, "cy", 1, 1)
			bob.Mail, later.Mail = outbox(text("reader", "reserved")), outbox(text("reader", "shipped"))
			batch := together("x", write(f.owner, "ann", 0, 1), bob, write(f.owner, "cy", 0, 1))
			finish := x.start(t.Context(), &interruption{mishap: crashedWriter, step: step}, batch)
			f.equal("crashed", errors.Is(finish(), store.ErrUnknown), true)
			f.commit(later)
			f.equal("inbox", f.inbox("reader"), "reserved shipped")
		})
	}
}

// readersResolve crashes a writer after its decision. Each kind of request must then complete the transaction alone.
func (k keyspace) readersResolve(t *testing.T) {
	const firstApply = 5 // after two prepared writes, a claim and the decision
	db, x := k.open(t), k.newInterrupter(t)
	for name, read := range map[string]func(*fixture){
		"Load":    func(f *fixture) { f.equal("head", f.load("bob", 0).Head, 1) },
		"Index":   func(f *fixture) { f.equal("entries", f.entries(), "[k=bob]") },
		"Owner":   func(f *fixture) { f.equal("owner", f.keyOwner("k"), "bob") },
		"Claim":   func(f *fixture) { f.equal("taken", f.outcome(db, f.keyed("eve", 0, "k")), store.ErrKeyTaken) },
		"Listing": func(f *fixture) { f.equal("keys", f.keys(), "[ann bob]") },
		"Purge": func(f *fixture) {
			_, purged, err := db.Purge(f.Context(), f.ring, "", 10, time.Now())
			f.equal("purged", must(purged, err), 0)
		},
		"Sender": func(f *fixture) {
			delayed := text("bob", "delayed")
			delayed.Due = 1
			f.send(text("bob", "now"))
			f.send(delayed)
			f.equal("inbox", f.inbox("bob"), "now delayed")
		},
		"Results": func(f *fixture) {
			found := must(db.Results(f.Context(), f.ring, []driver.ResultQuery{{Entity: "ann", Key: driver.CommitKey("x")}}))
			f.equal("result and message", string(found[0].Data)+" "+f.inbox("reader"), "committed hello")
		},
		"OnlyScans": func(f *fixture) {
			eventually(f, "messages and events", "1 2", func() any { return fmt.Sprint(f.pending(), len(f.feed())) })
			f.equal("inbox", f.inbox("reader"), "hello")
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, db)
			f.activate("ann", "bob")
			bob := f.keyed("bob", 0, "k")
			bob.Mail = outbox(text("reader", "hello"))
			finish := x.start(t.Context(), &interruption{mishap: crashedWriter, step: firstApply}, together("x", write(f.owner, "ann", 0, 1), bob))
			f.equal("crashed", []any{errors.Is(finish(), store.ErrUnknown), f.rows("bob", "event")}, "[true 0]")
			read(f)
			f.equal("events", []int{f.rows("ann", "event"), f.rows("bob", "event")}, "[1 1]")
		})
	}
}

// largestTransaction has up to 100 entities, and a write that is applied in pieces, by readers.
func (k keyspace) largestTransaction(t *testing.T) {
	f, x := newFixture(t, k.open(t)), k.newInterrupter(t)
	writes := []driver.Write{write(f.owner, "ann", 0, 1), write(f.owner, "bob", 0, 8)}
	for i := range writes[1].Events {
		writes[1].Events[i].Data = bytes.Repeat([]byte{byte(i)}, 500<<10)
	}
	for i := range size(8, 98) {
		writes = append(writes, write(f.owner, fmt.Sprint(i), 0, 1))
	}
	f.activate("ann", "bob")
	const secondPiece = 5
	finish := x.start(t.Context(), &interruption{mishap: lostRequest, step: secondPiece}, together("x", writes...))
	f.equal("interrupted", errors.Is(finish(), store.ErrUnknown), true)
	var readers sync.WaitGroup
	for range size(1, 3) {
		readers.Go(func() { f.load("ann", 0) })
	}
	readers.Wait()
	f.equal("feed", len(f.feed()), len(writes)+7)
	for i, want := range writes[1].Events {
		f.equal("same event", bytes.Equal(f.load("bob", int64(i)).Events[0].Data, want.Data), true)
	}
}

// cancelAfterTransaction: the owner's write equals its last one, but is no repetition.
func (k keyspace) cancelAfterTransaction(t *testing.T) {
	f, other := newFixture(t, k.open(t)), k.open(t)
	cancel := f.mail("bob", driver.Mail{Cancels: []string{"r"}})
	f.commit(cancel)
	for _, db := range []*cassandra.Store{other, f.db} {
		b := together(rand.Text(), write(f.owner, "ann", 0, 0), f.mail("bob", outbox(reminder("bob", "r", 1))))
		f.equal("commit", db.CommitAll(t.Context(), b), nil)
		f.commit(cancel)
		f.equal("reminders", f.inbox("bob"), "")
	}
}

func (k keyspace) refusedTransaction(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.keyed("eve", 0, "z"))
	err := f.db.CommitAll(t.Context(), together("x", f.keyed("ann", 0, "a"), f.keyed("bob", 0, "z")))
	f.equal("refusal", err, driver.Refusals{1: store.ErrKeyTaken})
	eventually(t, "entries and the other claim", "[z=eve] false", func() any {
		return fmt.Sprint(f.entries(), must(f.db.Claimed(t.Context(), f.ring, driver.UniqueKey{Index: "i", Key: "a"})))
	})
	f.equal("keys", f.keys(), "[eve]")
	f.load("new", 0)
	err = f.db.CommitAll(t.Context(), together("y", write(f.owner, "new", 0, 1), write(f.owner, "eve", 0, 1)))
	f.equal("conflict, head and expiry", []any{errors.Is(err, store.ErrConflict), f.load("new", 0).Head, f.db.Expires(t.Context(), f.ring, "new")}, "[true 0 true]")
}
