package storetest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func onArbiter(f func(transactionTest)) func(*testing.T, *world) {
	return onTransactor(func(x transactionTest) {
		if !optional[driver.Arbiter](x.journalTest).Arbitrates() {
			x.t.Skip("the wrapped store is no driver.Arbiter")
		}
		f(x)
	})
}

// commitShared commits a transaction in which only the first write has the marker.
func commitShared(x transactionTest, name string, writes ...driver.Write) error {
	for i := range writes {
		writes[i].Transaction = name
	}
	writes[0] = marked(writes[0], name, "committed")
	return x.db.CommitAll(wait(x.t), driver.Batch{Writer: name, Number: 1, Writes: writes})
}

// firstChanges returns a new state and a first event, which a store may commit in different ways.
func firstChanges(j *journalTest, prefix string) []driver.Write {
	return []driver.Write{j.saved(prefix+"state", 0, 1, 0, nil), j.write(prefix+"event", 0, 1)}
}

func testSharedMarker(x transactionTest) {
	markerOf := func(name string) string {
		found, err := x.Results(wait(x.t), x.ring, []driver.ResultQuery{{Entity: "any", Key: driver.CommitKey(name)}})
		x.equal(err, nil)
		return string(found[0].Data)
	}
	for _, w := range firstChanges(x.other, "") {
		late, prompt, reader := "*late "+w.Entity, "*prompt "+w.Entity, x.write("reader", 0, 0)
		x.equal(x.commit(marked(reader, late, "aborted")), nil)
		x.equal(errors.Is(commitShared(x, late, w, reader), store.ErrAborted), true)
		x.equal([]any{markerOf(late), x.heads(w.Entity)}, []any{"aborted", [2]int64{}})

		outdated := x.write("reader", 7, 0)
		x.equal(errors.Is(x.commit(marked(outdated, prompt, "aborted")), store.ErrConflict), true)
		x.equal(errors.Is(commitShared(x, "*outdated "+w.Entity, w, outdated), store.ErrConflict), true)

		x.equal(commitShared(x, prompt, w, reader), nil)
		x.equal(x.commit(marked(reader, prompt, "aborted")), nil)
		x.equal([]any{markerOf(prompt), x.heads(w.Entity)}, []any{"committed", [2]int64{0, 1}})
	}
}

func testPromises(x transactionTest) {
	moved := x.claim("2", 1)
	x.claim("2", 2)
	x.equal(x.commit(x.saved("s", 0, 2, 0, nil), x.write("e", 0, 2), marked(x.write("any", 0, 0), "*revoked", "")), nil)
	for i, c := range []struct {
		promise driver.Promise
		valid   bool
	}{
		{driver.Promise{Name: "*p", Ownership: x.owner, Entity: "s", Seq: 2}, true},
		{driver.Promise{Name: "*p", Ownership: x.owner, Entity: "e", Seq: 1}, true},
		{driver.Promise{Name: "*p", Ownership: x.owner, Entity: "s", Seq: 3}, false},
		{driver.Promise{Name: "*p", Ownership: x.owner, Entity: "e", Seq: 3}, false},
		{driver.Promise{Name: "*p", Ownership: moved, Entity: "s", Seq: 2}, false},
		{driver.Promise{Name: "*revoked", Ownership: x.owner, Entity: "s", Seq: 2}, false},
	} {
		for _, w := range firstChanges(x.other, fmt.Sprint(i)) {
			w.Promises = []driver.Promise{c.promise}
			err := commitShared(x, "*"+w.Entity, x.other.write("beside", 0, 0), w)
			refused, _ := errors.AsType[driver.Refusals](err)
			aborted := len(refused) == 1 && errors.Is(refused[1], store.ErrAborted)
			if c.valid && err != nil || !c.valid && !aborted {
				x.t.Errorf("%s with %+v: %v; want success: %v", w.Entity, c.promise, err, c.valid)
			}
			x.equal(x.heads(w.Entity)[1] == 1, c.valid)
		}
	}
	testLostRevocation(x)
}

// testLostRevocation needs the marker "*revoked".
func testLostRevocation(x transactionTest) {
	for _, w := range firstChanges(x.other, "changed ") {
		beside, lost := x.write("beside", 0, 0), "*lost "+w.Entity
		w.Revoked = []string{"*revoked", lost}
		refused, _ := errors.AsType[driver.Refusals](commitShared(x, "*first "+w.Entity, beside, w))
		x.equal([]any{len(refused), errors.Is(refused[1], store.ErrAborted), x.heads(w.Entity)}, []any{1, true, [2]int64{}})

		plain := x.write("plain "+w.Entity, 0, 1)
		plain.Revoked, plain.Results = w.Revoked, []driver.Result{{Key: driver.CommitKey(lost), Data: []byte{0}, TTL: driver.WriterTTL}}
		x.equal(x.commit(plain), nil)
		x.equal(commitShared(x, "*second "+w.Entity, beside, w), nil)
	}
}
