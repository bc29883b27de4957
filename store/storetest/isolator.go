package storetest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type isolatorTest struct {
	indexTest
}

func onIsolator(f func(isolatorTest)) func(*testing.T, *world) {
	return onJournal(func(t *testing.T, j *journalTest) {
		db := optional[driver.Isolator](j)
		if !db.Isolates() {
			t.Skip("the wrapped store is no driver.Isolator")
		}
		f(isolatorTest{indexTest{j}})
	})
}

func (x isolatorTest) pageOf(q driver.IndexRange) driver.IndexRead {
	q.Index = "plain"
	rows, err := x.IndexRows(wait(x.t), x.ring, q)
	x.equal(err, nil)
	return driver.IndexRead{Type: x.ring.Type, Range: q, Digest: driver.DigestRows(rows)}
}

// commitEach makes each write a transaction. The last depends on the read.
func (x isolatorTest) commitEach(name string, read driver.IndexRead, writes ...driver.Write) error {
	for i := range writes {
		writes[i].Transaction, read.Write = fmt.Sprint(name, i), i
		writes[i] = marked(writes[i], writes[i].Transaction, "committed")
	}
	return x.CommitAll(wait(x.t), driver.Batch{Writer: name, Number: 1, Writes: writes, Reads: []driver.IndexRead{read}})
}

func testCheckedReads(x isolatorTest) {
	x.equal(x.commit(x.indexed("änn", 0, plainEntries("", "b\x00", "d\xff")), x.indexed("bob", 0, plainEntries("1", "c"))), nil)
	var applied int64
	for i, c := range []struct {
		read    driver.IndexRange
		bob     driver.IndexEntries
		refused bool
	}{
		{driver.IndexRange{To: "z", Limit: 9}, plainEntries("1", "c", "z"), false},
		{driver.IndexRange{To: "z", Limit: 9}, plainEntries("2", "c"), true},
		{driver.IndexRange{To: "z", Limit: 2}, plainEntries("2", "c", "d"), false},
		{driver.IndexRange{To: "z", Limit: 2, Reverse: true}, plainEntries("2", "a", "d"), false},
		{driver.IndexRange{To: "z", Limit: 2, Reverse: true}, plainEntries("2", "a"), true},
		{driver.IndexRange{From: "a", After: "bob", To: "z", Limit: 9}, plainEntries(""), false},
		{driver.IndexRange{From: "x", To: "z", Limit: 9}, plainEntries("", "x"), true},
	} {
		read := x.pageOf(c.read)
		x.equal(x.commit(x.indexed("bob", int64(1+i), c.bob)), nil)
		err := x.commitEach(fmt.Sprint("t", i), read, x.write("beside", applied, 1), x.write("reader", applied, 1))
		refused, _ := errors.AsType[driver.Refusals](err)
		if c.refused {
			x.equal([]any{i, len(refused), errors.Is(refused[1], store.ErrAborted)}, []any{i, 1, true})
		} else {
			x.equal([]any{i, err}, []any{i, nil})
			applied++
		}
	}
}

func testRacingReads(x isolatorTest) {
	for round := range 10 {
		key := fmt.Sprint(round)
		empty := x.pageOf(driver.IndexRange{From: key, To: key + "z", Limit: 1})
		var all sync.WaitGroup
		for i := range 6 {
			w := x.saved(fmt.Sprint(round, "-", i), 0, 1, 0, nil)
			w.Entries = []driver.IndexEntries{plainEntries("", key)}
			all.Go(func() { _ = x.commitEach(w.Entity, empty, w) }) // the rows show the outcomes
		}
		all.Wait()
		x.equal(strings.Count(x.all("plain"), "="), round+1)
	}
}
