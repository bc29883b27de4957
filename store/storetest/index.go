package storetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type indexTest struct {
	*journalTest
}

func onIndexer(f func(indexTest)) func(*testing.T, *world) {
	return onJournal(func(_ *testing.T, j *journalTest) { f(indexTest{j}) })
}

func plainEntries(value string, keys ...string) driver.IndexEntries {
	return driver.IndexEntries{Index: "plain", Keys: keys, Value: []byte(value)}
}

func uniqueEntries(keys ...string) driver.IndexEntries {
	return driver.IndexEntries{Index: "unique", Keys: keys, Unique: true}
}

// indexed returns a write of one event with entries.
func (x indexTest) indexed(entity string, after int64, entries ...driver.IndexEntries) driver.Write {
	w := x.write(entity, after, 1)
	w.Entries = entries
	return w
}

// rows reads a range in pages, as key=entity followed by the value.
func (x indexTest) rows(q driver.IndexRange) (all []string) {
	for {
		page, err := x.IndexRows(wait(x.t), x.ring, q)
		x.equal([]any{err, len(page) <= q.Limit}, []any{nil, true})
		for _, row := range page {
			all = append(all, row.Key+"="+row.Entity+string(row.Value))
			q.After = row.Entity
			if q.Reverse {
				q.To = row.Key
			} else {
				q.From = row.Key
			}
		}
		if len(page) < q.Limit {
			return all
		}
	}
}

func (x indexTest) all(index string) string {
	return strings.Join(x.rows(driver.IndexRange{Index: index, To: "\xff", Limit: driver.MaxPage}), " ")
}

func (x indexTest) ownerOf(key string) string {
	owners, err := x.KeyOwners(wait(x.t), x.ring, []driver.UniqueKey{{Index: "other", Key: key}, {Index: "unique", Key: key}})
	x.equal(err, nil)
	x.equal(owners[0], "")
	return owners[1]
}

func testIndexRanges(x indexTest) {
	x.equal(x.commit(x.indexed("é", 0, plainEntries("", "a", "b")), x.indexed("Z", 0, plainEntries("", "a\x00", "b", "\xfe'")),
		x.indexed("a", 0, plainEntries("", "b", "c"), uniqueEntries("b"))), nil)
	for _, other := range []driver.TypeID{{Cluster: "c", Type: "s"}, {Cluster: "d", Type: "t"}} {
		o := indexTest{new(*x.journalTest)}
		o.ring = other
		o.owner = o.claim("1", 1)
		w := o.indexed("Z", 0, plainEntries("", "b"), uniqueEntries("b"))
		x.equal(o.Commit(wait(x.t), driver.Batch{Writer: other.String(), Number: 1, Writes: []driver.Write{w}}), nil)
	}
	for bounds, want := range map[[2]string]string{
		{"", "\xff"}: "a=é a\x00=Z b=Z b=a b=é c=a \xfe'=Z",
		{"b", "c"}:   "b=Z b=a b=é",
		{"a", "b"}:   "a=é a\x00=Z",
		{"b", "b"}:   "",
		{"c", "a"}:   "",
	} {
		for _, limit := range []int{1, 2, driver.MaxPage} {
			q := driver.IndexRange{Index: "plain", From: bounds[0], To: bounds[1], Limit: limit}
			x.equal(strings.Join(x.rows(q), " "), want)
			q.Reverse = true
			backward := x.rows(q)
			slices.Reverse(backward)
			x.equal(strings.Join(backward, " "), want)
		}
	}
}

func testEntriesAreReplaced(x indexTest) {
	x.equal(x.commit(x.indexed("e", 0, plainEntries("1", "a", "b"), uniqueEntries("u"))), nil)
	x.equal(x.commit(x.indexed("e", 1, plainEntries("2", "b", "c"))), nil)
	x.equal(x.commit(x.indexed("e", 2)), nil)
	x.equal(x.all("plain"), "b=e2 c=e2")
	value := driver.IndexEntries{Index: "plain", Value: []byte("3"), ValueOnly: true}
	x.equal(x.commit(x.indexed("e", 3, value), x.indexed("unindexed", 0, value)), nil)
	x.equal(x.all("plain"), "b=e3 c=e3")
	onlyEntries := x.write("e", 4, 0)
	onlyEntries.Entries = []driver.IndexEntries{plainEntries("4", "a")}
	x.equal(x.commit(onlyEntries), nil)
	x.equal(x.all("plain"), "a=e4")
	x.equal(x.commit(x.indexed("e", 4, plainEntries(""))), nil)
	x.equal([]string{x.all("plain"), x.all("unique")}, []string{"", "u=e"})
}

func testUniqueKeys(x indexTest) {
	x.equal(x.commit(x.indexed("ann", 0, uniqueEntries("b"))), nil)
	x.equal(x.commit(x.indexed("ann", 1, uniqueEntries("b", "c"))), nil)
	x.equal(x.commit(x.indexed("ann", 2, driver.IndexEntries{Index: "unique", ValueOnly: true})), nil)
	refused, _ := errors.AsType[driver.Refusals](x.commit(x.indexed("cy", 0), x.indexed("bob", 0, plainEntries("", "p"), uniqueEntries("a", "b"))))
	x.equal([]any{len(refused), errors.Is(refused[1], store.ErrKeyTaken)}, []any{1, true})
	x.equal([]string{x.all("plain"), x.ownerOf("a"), x.ownerOf("b")}, []string{"", "", "ann"})
	x.equal(x.commit(x.indexed("dee", 0, uniqueEntries("a"))), nil)
	x.equal(x.commit(x.indexed("ann", 3, driver.IndexEntries{Index: "unique"})), nil)
	x.equal(x.commit(x.indexed("bob", 0, uniqueEntries("b"))), nil)
	x.equal([]string{x.all("unique"), x.ownerOf("c")}, []string{"a=dee b=bob", ""})
}

func testRefusedEntries(x indexTest) {
	x.equal(x.commit(x.indexed("ann", 0, uniqueEntries("a"))), nil)
	x.equal(errors.Is(x.commit(x.indexed("ann", 0, uniqueEntries("b"))), store.ErrConflict), true)
	late := x.indexed("ann", 1, uniqueEntries("b"))
	x.owner = x.claim("1", 2)
	_, err := x.Load(wait(x.t), x.ring, []driver.Query{{Entity: "ann", Limit: 1, Snapshot: true, Epoch: x.owner.Epoch}})
	x.equal(err, nil)
	x.equal(errors.Is(x.commit(late), store.ErrStaleEpoch), true)
	late.Events = nil
	x.equal(errors.Is(x.commit(late), store.ErrStaleEpoch), true)
	b := driver.Batch{Writer: "repeats", Number: 1, Writes: []driver.Write{x.indexed("bob", 0, uniqueEntries("b"))}}
	x.equal(x.Commit(wait(x.t), b), nil)
	x.equal(x.commit(x.indexed("bob", 1, uniqueEntries())), nil)
	x.equal(x.commit(x.indexed("cy", 0, uniqueEntries("b"))), nil)
	x.equal(x.Commit(wait(x.t), b), nil)
	x.equal(x.all("unique"), "a=ann b=cy")
}

func testOneKeyOfMany(x indexTest) {
	errs := make([]error, 8)
	var writers sync.WaitGroup
	for i := range errs {
		name, ctx := fmt.Sprint("e", i), wait(x.t)
		w := x.indexed(name, 0, uniqueEntries("a", "b"))
		w.Ownership = x.claim(name, 1)
		writers.Go(func() {
			errs[i] = store.ErrUnknown
			for errors.Is(errs[i], store.ErrUnknown) && ctx.Err() == nil {
				errs[i] = x.Commit(ctx, driver.Batch{Writer: name, Number: 1, Writes: []driver.Write{w}})
			}
		})
	}
	writers.Wait()
	winner := slices.Index(errs, nil)
	for i, err := range errs {
		x.equal(errors.Is(err, store.ErrKeyTaken), i != winner)
	}
	x.equal(x.all("unique"), fmt.Sprintf("a=e%d b=e%[1]d", winner))
}

func testIndexLimits(x indexTest) {
	largest := plainEntries(strings.Repeat("v", driver.MaxIndexValue))
	for i := range driver.MaxIndexKeys {
		largest.Keys = append(largest.Keys, fmt.Sprintf("%0*d", driver.MaxIndexKey, i))
	}
	x.equal(x.commit(x.indexed(store.EntityKey(strings.Repeat("e", 600)), 0, largest)), nil)
	for _, entries := range [][]driver.IndexEntries{
		{plainEntries("", "")},
		{plainEntries("", "a", "a")},
		{plainEntries("", largest.Keys[0]+"0")},
		{plainEntries("", append(largest.Keys, "z")...)},
		{plainEntries(string(largest.Value)+"v", "a")},
		{plainEntries("", "a"), plainEntries("", "b")},
	} {
		x.equal(errors.Is(x.commit(x.indexed("bad", 0, entries...)), store.ErrBadArgument), true)
	}
	x.equal(errors.Is(x.commit(x.indexed("a", 0, uniqueEntries("k")), x.indexed("b", 0, uniqueEntries("k"))), store.ErrBadArgument), true)
	x.equal(len(strings.Fields(x.all("plain"))), driver.MaxIndexKeys)
}

func testDropIndex(x indexTest) {
	x.equal(x.commit(x.indexed("ann", 0, plainEntries("", "p"), uniqueEntries("a", "b")), x.indexed("bob", 0, uniqueEntries("c"))), nil)
	for done := false; !done; {
		var err error
		done, err = x.DropIndex(wait(x.t), x.ring, "unique", 2)
		x.equal(err, nil)
	}
	x.equal([]string{x.all("plain"), x.all("unique"), x.ownerOf("a")}, []string{"p=ann", "", ""})
	x.equal(x.commit(x.indexed("bob", 1, uniqueEntries("a", "c"))), nil)
	x.equal(x.all("unique"), "a=bob c=bob")
}

func testEntriesOf(x indexTest) {
	db := x.Store
	x.equal(x.commit(x.indexed("e", 0, uniqueEntries("u"), plainEntries("1", "a", "\xfe")), x.indexed("f", 0, plainEntries("2", "a"))), nil)
	shared := driver.IndexEntries{Index: "unique", Keys: []string{"u"}}
	x.equal(x.commit(x.indexed("f", 1, plainEntries(""), shared)), nil)
	all, err := db.EntriesOf(wait(x.t), x.ring, []string{"f", "none", "e", "f"})
	x.equal(err, nil)
	x.equal(fmt.Sprint(all), fmt.Sprint([][]driver.IndexEntries{{shared}, {}, {plainEntries("1", "a", "\xfe"), uniqueEntries("u")}, {shared}}))
	x.equal(x.all("unique")+" "+x.ownerOf("u"), "u=e u=f e")
}
