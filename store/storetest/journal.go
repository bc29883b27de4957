package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type journalTest struct {
	*world
	store.Store
	ring   driver.TypeID
	owner  driver.Ownership
	number int64
}

func onJournal(f func(*testing.T, *journalTest)) func(*testing.T, *world) {
	return func(t *testing.T, w *world) {
		j := &journalTest{world: w, Store: w.open(), ring: driver.TypeID{Cluster: "c", Type: "t"}}
		j.owner = j.claim("1", 1)
		f(t, j)
	}
}

func (j *journalTest) equal(got, want any) {
	j.t.Helper()
	if !reflect.DeepEqual(got, want) {
		j.t.Fatalf("got %.300s, want %.300s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (j *journalTest) claim(shard string, term uint64) driver.Ownership {
	t := driver.Ownership{Shard: j.ring.Shard(shard), Epoch: driver.Epoch{Term: term}}
	j.equal(j.Claim(wait(j.t), t), nil)
	return t
}

func (j *journalTest) write(entity string, after, events int64) driver.Write {
	w := driver.Write{Ownership: j.owner, Entity: entity, After: after}
	for i := range events {
		w.Events = append(w.Events, driver.Record{Seq: after + i + 1, Name: "e", Data: []byte("\x00\xff" + entity), Checksum: 1<<32 - 1})
	}
	return w
}

func (j *journalTest) commit(writes ...driver.Write) error {
	j.number++
	return j.Commit(wait(j.t), driver.Batch{Writer: "w", Number: j.number, Writes: writes})
}

func (j *journalTest) load(entity string, snapshot bool) driver.History {
	found, err := j.Load(wait(j.t), j.ring, []driver.Query{{Entity: "absent", Limit: 1}, {Entity: entity, Snapshot: snapshot, Limit: 10}})
	j.equal(err, nil)
	j.equal(found[0], driver.History{})
	alone, err := j.Load(wait(j.t), j.ring, []driver.Query{{Entity: entity, Snapshot: snapshot, Limit: 10}})
	j.equal([]any{alone, err}, []any{found[1:], nil})

	return found[1]
}

func (j *journalTest) positions(after int64) (all string) {
	page, err := j.ShardEvents(wait(j.t), j.owner.Shard, after, 10)
	j.equal(err, nil)
	for _, e := range page {
		all += fmt.Sprintf(" %d:%s%d", e.Position, e.Entity, e.Seq)
	}
	return strings.TrimSpace(all)
}

// wantEvents checks a page of the shard's events. In a store without positions, it checks the
// entities' own events if the page is the whole shard.
func (j *journalTest) wantEvents(after int64, want string) {
	j.t.Helper()
	if _, err := j.ShardEvents(wait(j.t), j.owner.Shard, 0, 1); !errors.Is(err, errors.ErrUnsupported) {
		j.equal(j.positions(after), want)
	} else if after == 0 {
		var got []string
		for _, entity := range []string{"a", "b", "c", "d"} {
			for _, e := range j.load(entity, false).Events {
				got = append(got, fmt.Sprint(entity, e.Seq))
			}
		}
		j.equal(got, slices.Sorted(strings.FieldsSeq(regexp.MustCompile(`\d+:`).ReplaceAllString(want, ""))))
	}
}

func testSnapshots(_ *testing.T, j *journalTest) {
	w := j.write("a", 0, 4)
	w.Snapshot, w.Prune = &driver.Snapshot{Record: w.Events[2], Origin: 1}, 2
	j.equal(j.commit(j.write("b", 0, 1), w), nil)
	j.equal(j.load("a", true), driver.History{Head: 4, Snapshot: *w.Snapshot, Events: w.Events[3:]})
	j.equal(j.load("a", false), driver.History{Head: 4, Events: w.Events[2:]})
	w = j.write("a", 4, 0)
	w.Snapshot, w.Prune = &driver.Snapshot{Record: driver.Record{Seq: 5, Name: "empty"}}, 5
	j.equal(j.commit(w), nil)
	j.equal(j.load("a", true).Snapshot.Name, "empty")
	j.equal(errors.Is(j.commit(j.write("a", 0, 1)), store.ErrConflict), true)
	j.equal(j.commit(j.write("a", 5, 1)), nil)
	j.wantEvents(0, "1:b1 6:a6")
}

func testTwoWriters(t *testing.T, j *journalTest) {
	var all sync.WaitGroup
	var won atomic.Int32
	for i := range 8 {
		all.Go(func() {
			err := j.Commit(wait(t), driver.Batch{Writer: fmt.Sprint(i), Number: 1, Writes: []driver.Write{j.write("a", 0, 2)}})
			if err == nil {
				won.Add(1)
			} else if !errors.Is(err, store.ErrConflict) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	j.equal(won.Load(), int32(1))
	j.wantEvents(0, "1:a1 2:a2")
}

func testRefusals(_ *testing.T, j *journalTest) {
	good, stale, unclaimed := j.write("a", 0, 1), j.write("b", 0, 1), j.write("c", 0, 1)
	stale.Ownership, unclaimed.Ownership.Shard.ID = j.claim("2", 1), "3"
	newer := j.claim("2", 2)
	refused, _ := errors.AsType[driver.Refusals](j.commit(good, stale, unclaimed, j.write("d", 7, 1)))
	j.equal(len(refused), 3)
	j.equal(refused[1], &driver.StaleEpochError{Shard: newer.Shard, Epoch: stale.Ownership.Epoch, Highest: newer.Epoch})
	j.equal(errors.Is(refused[2], store.ErrBadArgument) && errors.Is(refused[3], store.ErrConflict), true)
	refused, _ = errors.AsType[driver.Refusals](j.commit(good, good, j.write("\x00", 0, 1)))
	j.equal(len(refused), 2)
	j.equal(j.commit(good), nil)
	j.wantEvents(0, "1:a1")
}

func testRepeatedBatch(t *testing.T, j *journalTest) {
	b := driver.Batch{Writer: "old", Number: 1, Writes: []driver.Write{j.write("a", 0, 1)}}
	j.equal(j.Commit(wait(t), b), nil)
	j.owner = j.claim("1", 2)
	j.equal(j.commit(j.write("a", 1, 1)), nil)
	j.equal(j.Commit(wait(t), b), nil)
	j.wantEvents(0, "1:a1 2:a2")
}

// testAbandon sends the writes of a failed batch through another writer, and then delivers the
// batch late.
func testAbandon(t *testing.T, j *journalTest) {
	s := j.Store
	b := driver.Batch{Writer: "w/1", Number: 1, Writes: []driver.Write{j.write("a", 0, 1), j.write("b", 0, 1)}}
	for range 2 {
		applied, err := s.Abandon(wait(t), b)
		j.equal([]any{applied, err}, []any{false, nil})
	}
	j.equal(j.commit(b.Writes[1]), nil)
	j.equal(j.commit(b.Writes[0]), nil)
	j.equal(j.Commit(wait(t), b), nil)
	b.Number, b.Writes = 3, []driver.Write{j.write("a", 1, 1)}
	j.equal(j.Commit(wait(t), b), nil)
	applied, err := s.Abandon(wait(t), b)
	if j.equal(err, nil); !applied {
		j.equal(j.commit(b.Writes...), nil)
	}
	j.wantEvents(0, "1:b1 2:a1 3:a2")
}

func testDistinctIDs(_ *testing.T, j *journalTest) {
	long := strings.Repeat("é", 3000)
	var writes []driver.Write
	for _, id := range []string{"a", "a-1", "a-1-2", "A", "a%2d1", long, long + "x", "", `""`, "\x00", "\xff", "NULL", `a'",{$1}\`, " a"} {
		writes = append(writes, j.write(store.EntityKey(id), 0, 1))
	}
	j.equal(j.commit(writes...), nil)
	for _, w := range writes {
		j.equal(j.load(w.Entity, true).Events, w.Events)
	}
	j.ring.Type = "other"
	j.equal(j.load("a", true), driver.History{})
}

func testJournalPages(_ *testing.T, j *journalTest) {
	large := j.write("b", 0, 3)
	for i := range large.Events {
		large.Events[i].Data = make([]byte, driver.PageBytes/2)
	}
	j.equal(j.commit(j.write("a", 0, 12), large), nil)
	j.equal(j.load("a", true), driver.History{Head: 12, Events: j.write("a", 0, 10).Events})
	j.equal(len(j.load("b", false).Events), 2)
	j.wantEvents(11, "12:a12 13:b1 14:b2")
}

func testResults(t *testing.T, j *journalTest) {
	w := j.write("a", 0, 0)
	w.Results = []driver.Result{{Key: "short", TTL: time.Second}, {Key: "long", Data: []byte("first"), TTL: time.Hour}}
	j.equal(j.commit(w), nil)
	w.Results[1].Data = []byte("second")
	j.equal(j.commit(w), nil)
	keys, err := j.ResultKeys(wait(t), j.ring, "a", "m", 10)
	j.equal([]any{keys, err}, []any{[]string{"short"}, nil})
	j.pass(2 * time.Second)
	n, err := j.ExpireResults(wait(t), 10)
	if j.Advance != nil && n == 0 && err == nil {
		time.Sleep(2 * time.Second) // the server expires them itself
	} else {
		j.equal([]any{n, err}, []any{1, nil})
	}
	found, err := j.Results(wait(t), j.ring, []driver.ResultQuery{{Entity: "a", Key: "short"}, {Entity: "a", Key: "long"}, {Entity: "b", Key: "long"}})
	j.equal([]any{found, err}, []any{[]driver.Result{{}, {Key: "long", Data: []byte("first")}, {}}, nil})
}

// testBatchedPuts has enough concurrent puts that a driver's group commit handles most of them.
func testBatchedPuts(t *testing.T, j *journalTest) {
	stale := j.claim("2", 1)
	j.claim("2", 2)
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			ctx, key := wait(t), fmt.Sprint(`'"\$1,`, i)
			for at := range store.Revision(3) {
				value := []byte(strings.Repeat(key, int(at)))
				next, err := j.Put(ctx, j.owner, key, at, value)
				_, conflict := j.Put(ctx, j.owner, key, at, []byte("other"))
				_, fenced := j.Put(ctx, stale, key, 0, value)
				e, _ := j.Get(ctx, j.owner.Shard, key)
				if next != at+1 || !bytes.Equal(e.Value, value) || !errors.Is(conflict, store.ErrConflict) || !errors.Is(fenced, store.ErrStaleEpoch) {
					t.Errorf("put at %d = %d, %v; stored %q; old revision: %v; old epoch: %v", at, next, err, e.Value, conflict, fenced)
				}
			}
		})
	}
	all.Wait()
}
