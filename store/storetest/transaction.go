package storetest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A transactionTest has the owner of each of two types, and a third process that commits transactions.
type transactionTest struct {
	*journalTest
	other *journalTest
	db    driver.Journal
}

func onTransactor(f func(transactionTest)) func(*testing.T, *world) {
	return onJournal(func(_ *testing.T, j *journalTest) {
		other := new(*j)
		other.ring.Type = "u"
		other.owner = other.claim("1", 1)
		f(transactionTest{j, other, j.open()})
	})
}

func marked(w driver.Write, transaction, data string) driver.Write {
	w.Results = append(slices.Clip(w.Results), driver.Result{Key: driver.CommitKey(transaction), Data: []byte(data), TTL: time.Hour})
	return w
}

func (x transactionTest) commitAll(name string, writes ...driver.Write) error {
	for i := range writes {
		writes[i] = marked(writes[i], name, "committed")
		writes[i].Transaction = name
	}
	return x.db.CommitAll(wait(x.t), driver.Batch{Writer: name, Number: 1, Writes: writes})
}

// heads recovers an entity of each type.
func (x transactionTest) heads(entity string) (heads [2]int64) {
	for i, j := range []*journalTest{x.journalTest, x.other} {
		found, err := j.Load(wait(x.t), j.ring, []driver.Query{{Entity: entity, Limit: 1, Snapshot: true, Epoch: j.owner.Epoch}})
		x.equal(err, nil)
		heads[i] = found[0].Head
	}
	return heads
}

func testBesideOwners(x transactionTest) {
	for n := range int64(6) {
		x.equal(x.commit(x.write("a", 2*n, 1), x.saved("s", 2*n, 2*n+1, 0, nil)), nil)
		x.equal(x.commitAll(fmt.Sprint("t", n), x.write("a", 2*n+1, 1), x.other.write("a", n, 1), x.saved("s", 2*n+1, 2*n+2, 0, nil)), nil)
	}
	x.equal(errors.Is(x.commit(x.write("a", 11, 1)), store.ErrConflict), true)
	x.equal(errors.Is(x.commit(x.saved("s", 11, 12, 0, nil)), store.ErrConflict), true)
	x.equal([]any{x.heads("a"), x.heads("s")}, []any{[2]int64{12, 6}, [2]int64{12, 0}})
	if _, ordersInCommit := x.Store.(driver.Cutter); ordersInCommit {
		events, err := x.ShardEvents(wait(x.t), x.owner.Shard, 0, driver.MaxPage)
		x.equal([]any{len(events), err}, []any{12, nil})
		for _, e := range events {
			x.equal(e.Position, e.Seq)
		}
	}
	if w, ok := x.Store.(driver.Witness); ok {
		last, err := w.LastBatch(wait(x.t), "t2")
		x.equal([]any{last, err}, []any{int64(1), nil})
	}
}

func testTransactionRefusals(x transactionTest) {
	refusedWith := func(name string, w driver.Write, want error) {
		x.t.Helper()
		refused, _ := errors.AsType[driver.Refusals](x.commitAll(name, x.other.write("a", 0, 1), w))
		x.equal([]any{len(refused), errors.Is(refused[1], want), x.heads("a")}, []any{1, true, [2]int64{1, 0}})
	}
	x.equal(x.commit(marked(x.write("a", 0, 1), "aborted", "aborted")), nil)
	refusedWith("aborted", x.write("a", 1, 1), store.ErrAborted)
	refusedWith("outdated read", x.write("a", 0, 0), store.ErrConflict)
	late := x.write("a", 1, 0)
	x.owner = x.claim("1", 2)
	x.heads("a")
	refusedWith("stale", late, store.ErrStaleEpoch)
	refused, _ := errors.AsType[driver.Refusals](x.commitAll("second type", x.write("a", 1, 1), x.other.write("a", 7, 1)))
	x.equal([]any{len(refused), errors.Is(refused[1], store.ErrConflict)}, []any{1, true})
	withOldResult := marked(x.write("a", 1, 0), "aborted", "ignored")
	x.equal(x.commitAll("valid", x.other.write("a", 0, 1), withOldResult), nil)
	x.equal(x.heads("a"), [2]int64{1, 1})
}

func testRaceWithAbort(x transactionTest) {
	var want [2]int64
	for i := range 12 {
		name, events := fmt.Sprint("t", i), int64(i%2)
		var committed error
		var initiator sync.WaitGroup
		writes := []driver.Write{x.other.write("a", want[1], 1), x.write("a", want[0], events)}
		initiator.Go(func() { committed = x.commitAll(name, writes...) })
		if i%3 == 0 {
			initiator.Wait()
		}
		abort := driver.Batch{Writer: "abort " + name, Number: 1, Writes: []driver.Write{marked(x.write("a", want[0], 0), name, "aborted")}}
		err := x.Commit(wait(x.t), abort)
		if errors.Is(err, store.ErrUnknown) { // each may have waited for the other
			err = x.Commit(wait(x.t), abort)
		}
		if err != nil && !errors.Is(err, store.ErrConflict) {
			x.t.Fatalf("abort of %s: got %v, want success or a conflict", name, err)
		}
		results, err := x.Results(wait(x.t), x.ring, []driver.ResultQuery{{Entity: "a", Key: driver.CommitKey(name)}})
		x.equal(err, nil)
		initiator.Wait()
		applied := string(results[0].Data) == "committed"
		if applied {
			want = [2]int64{want[0] + events, want[1] + 1}
		}
		x.equal(errors.Is(committed, store.ErrUnknown) || applied == (committed == nil), true)
		x.equal(x.heads("a"), want)
	}
}

func testSwappedKeys(x transactionTest) {
	in := indexTest{x.journalTest}
	x.equal(x.commit(in.indexed("ann", 0, uniqueEntries("a")), in.indexed("bob", 0, uniqueEntries("b"))), nil)
	x.equal(x.commitAll("swap", in.indexed("ann", 1, uniqueEntries("b")), in.indexed("bob", 1, uniqueEntries("a"))), nil)
	refused, _ := errors.AsType[driver.Refusals](x.commitAll("take", x.other.write("ann", 0, 1), in.indexed("ann", 2, uniqueEntries("a"))))
	x.equal([]any{len(refused), errors.Is(refused[1], store.ErrKeyTaken), x.heads("ann")}, []any{1, true, [2]int64{2, 0}})
	x.equal([]string{in.all("unique"), in.ownerOf("a"), in.ownerOf("b")}, []string{"a=bob b=ann", "bob", "ann"})
}

func testForeignReminder(x transactionTest) {
	db := x.Store
	remind := func(dues ...int64) driver.Write {
		w := x.write("a", 1, 0)
		w.Mail.Cancels = []string{"r"}
		for _, due := range dues {
			w.Mail.Outbox = []driver.Message{{Position: driver.Position{Due: due}, Type: x.ring.Type, Entity: "a", Reminder: "r"}}
		}
		return w
	}
	dueAt := func(now int64) int {
		pages, err := db.Receive(wait(x.t), x.ring, []string{"a"}, now)
		x.equal(err, nil)
		return len(pages[0].Messages)
	}
	x.equal(x.commit(x.write("a", 0, 1)), nil)
	x.equal(x.commit(remind(9)), nil)
	x.equal(x.commitAll("earlier", x.other.write("a", 0, 1), remind(5)), nil)
	x.equal([]int{dueAt(5), dueAt(9)}, []int{1, 1})
	x.equal(x.commit(remind()), nil)
	x.equal(dueAt(9), 0)
}
