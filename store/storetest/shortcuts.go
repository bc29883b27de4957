package storetest

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// lacksShortcut skips the test. It fails it for the memory store and PostgreSQL, which promise all shortcuts.
func (j *journalTest) lacksShortcut(reason string) {
	j.t.Helper()
	driver, stores := reflect.Indirect(reflect.ValueOf(j.Store)).Type(), reflect.TypeFor[store.Memory]().PkgPath()
	if driver.PkgPath() == stores || driver.PkgPath() == stores+"/postgres" {
		j.t.Fatalf("%v has lost a shortcut: %s", driver, reason)
	}
	j.t.Skip(reason)
}

func testLoadWithAKey(t *testing.T, j *journalTest) {
	w := j.write("a", 0, 1)
	w.Results = []driver.Result{{Key: "k", Data: []byte("\x00reply"), TTL: time.Hour}}
	j.equal(j.commit(w), nil)
	var queries []driver.Query
	for _, id := range []driver.ResultQuery{{Entity: "a", Key: "k"}, {Entity: "a", Key: "other"}, {Entity: "b", Key: "k"}, {Entity: "a"}} {
		queries = append(queries, driver.Query{Entity: id.Entity, Key: id.Key, Snapshot: true, Limit: 1})
	}
	found, err := j.Load(wait(t), j.ring, queries)
	j.equal(err, nil)
	if found[0].Result == nil {
		j.lacksShortcut("the store reads no key with a history")
	}
	j.equal([]any{found[0].Head, found[0].Events}, []any{int64(1), w.Events})
	j.equal([]*driver.Result{found[0].Result, found[1].Result, found[2].Result, found[3].Result},
		[]*driver.Result{{Key: "k", Data: []byte("\x00reply")}, {}, {}, nil})
}

func testLoadListsKeys(t *testing.T, j *journalTest) {
	w := j.write("a", 0, 1)
	for _, key := range []string{"delivery:1", "key:1", "key:2", "key:3"} {
		w.Results = append(w.Results, driver.Result{Key: key, Data: []byte(key), TTL: time.Hour})
	}
	j.equal(j.commit(w), nil)
	found, err := j.Load(wait(t), j.ring, []driver.Query{
		{Entity: "a", Key: "key:2", ListKeys: 9, Snapshot: true, Limit: 1},
		{Entity: "a", Key: "key:", ListKeys: 2, Snapshot: true, Limit: 1},
		{Entity: "b", Key: "key:2", ListKeys: 9, Snapshot: true, Limit: 1},
	})
	j.equal(err, nil)
	whole, limited, empty := found[0], found[1], found[2]
	if !j.Capabilities().ListsKeys || !hasTrustedList(whole, "key:2") {
		j.lacksShortcut("the store lists no keys with a history")
		return
	}
	j.equal([]any{string(whole.Result.Data), slices.Sorted(slices.Values(whole.List.Keys))}, []any{"key:2", []string{"key:1", "key:2", "key:3"}})
	j.equal([]any{limited.Result.Key, len(limited.List.Keys), empty.Result.Key, len(empty.List.Keys)}, []any{"", 2, "", 0})
	listed, err := j.ResultKeys(wait(t), j.ring, "a", "key:", 9)
	j.equal([]any{slices.Sorted(slices.Values(listed)), err}, []any{[]string{"key:1", "key:2", "key:3"}, nil})
	if left := time.Until(time.UnixMicro(whole.Result.Expiry)); left < time.Hour/2 && j.Capabilities().KeepsKeys {
		t.Errorf("a result with a TTL of an hour expires in %v", left)
	}
}

// hasTrustedList reports whether an entity would rely on the keys that a load has listed beside the given one.
func hasTrustedList(h driver.History, asked string) bool {
	return h.Result != nil && h.List != nil && h.List.Asked == asked
}

// testLoadAgreesWithResults finds a wrapper that changes keys or data in Commit and Results, but not in Load. An entity
// would take a stored key for a new one there, and apply its command twice. The keys have many kinds of character, because
// a wrapper may escape only some. A load that reads or lists nothing passes.
func testLoadAgreesWithResults(t *testing.T, j *journalTest) {
	w := j.write("a", 0, 1)
	var keys []string
	for _, own := range []string{"plain", "Ann@Shop.example", "run 7/a:b", `"quoted\"`, "!#$%&'()*+,-;<=>?[]^_`{|}~", "é請😀"} {
		key := "key:" + store.EntityKey(own)
		keys, w.Results = append(keys, key), append(w.Results, driver.Result{Key: key, Data: []byte(own), TTL: time.Hour})
	}
	j.equal(j.commit(w), nil)
	slices.Sort(keys)
	listed, err := j.ResultKeys(wait(t), j.ring, "a", "key:", len(keys)+1)
	j.equal([]any{slices.Sorted(slices.Values(listed)), err}, []any{keys, nil})
	for _, stored := range w.Results {
		q := driver.Query{Entity: "a", Key: stored.Key, Snapshot: true, Limit: 1}
		if j.Capabilities().ListsKeys {
			q.ListKeys = len(keys) + 1
		}
		found, err := j.Load(wait(t), j.ring, []driver.Query{q})
		j.equal(err, nil)
		h := found[0]
		if h.Result != nil && (h.Result.Key == "" || string(h.Result.Data) != string(stored.Data)) {
			t.Errorf("Load with the key %q has the result %+v, want the data %q", stored.Key, *h.Result, stored.Data)
		}
		if q.ListKeys > 0 && hasTrustedList(h, stored.Key) && !slices.Equal(slices.Sorted(slices.Values(h.List.Keys)), keys) {
			t.Errorf("Load with the key %q lists %q, want %q; restore the keys in History.List, or clear Capabilities.ListsKeys",
				stored.Key, h.List.Keys, keys)
		}
	}
}

func testWriteWithoutALoad(t *testing.T, j *journalTest) {
	if !j.Capabilities().ChecksNew {
		j.lacksShortcut("the store needs a load before a write")
	}
	create := func(entity string, at int64) driver.Write {
		w := j.write(entity, at-1, 1)
		w.After, w.NewAt = 0, at
		return w
	}
	wantConflict := func(refused driver.Write) {
		t.Helper()
		refusals, _ := errors.AsType[driver.Refusals](j.commit(create("innocent", 100), refused))
		j.equal([]any{len(refusals), errors.Is(refusals[1], store.ErrConflict), errors.Is(refusals, store.ErrRewound)}, []any{1, true, false})
		j.equal(j.load("innocent", false).Head, int64(0))
	}
	j.equal(j.commit(create("a", 1), j.saved("deleted", 0, 7, 7, nil)), nil)
	wantConflict(create("a", 1))
	wantConflict(create("deleted", 1))

	j.equal(j.commit(create("b", 1)), nil)
	j.equal(j.purge(time.Now()), 1)
	j.number--
	j.equal(j.commit(create("b", 1)), nil) // a repeat is not checked against the new floor
	wantConflict(create("deleted", 7))
	j.equal(j.commit(create("deleted", 8)), nil)
}

// post commits messages with receipts, and returns the ID of each and whether it was first.
func (j *inboxTest) post(after int64, mail driver.Mail) (ids []int64, firsts []bool) {
	for i := range mail.Outbox {
		mail.Outbox[i].Receipt = &driver.Receipt{Order: mail.Outbox[i].Due == 0}
	}
	j.equal(j.mail(after, mail), nil)
	for _, m := range mail.Outbox {
		id, first := m.Receipt.Stored()
		if id == 0 {
			j.lacksShortcut("the store fills in no receipts")
		}
		ids, firsts = append(ids, id), append(firsts, first)
	}
	return ids, firsts
}

func testReceipts(j *inboxTest) {
	j.equal(j.enqueue(message("a", "handled", 0), message("busy", "earlier", 0), message("idle", "timed", 50)), nil)
	handled := j.expect("a", "handled", 0)[0]
	ids, firsts := j.post(0, driver.Mail{
		Acks: []driver.Ack{{Position: handled.Position}}, Cancels: []string{"r"},
		Outbox: []driver.Message{message("idle", "1", 0), reminder("r", 60), message("idle", "2", 0), message("busy", "3", 0), message("a", "4", 0)},
	})
	j.equal(firsts, []bool{true, false, false, false, true})
	idle, busy, own := j.expect("idle", "1 2 timed", 0), j.expect("busy", "earlier 3", 0), j.expect("a", "4 r", 0)
	j.equal(ids, []int64{idle[0].ID, own[1].ID, idle[1].ID, busy[1].ID, own[0].ID})
	j.equal(idle[0].Receipt, (*driver.Receipt)(nil))

	refused := message("other", "refused", 0)
	refused.Receipt = &driver.Receipt{Order: true}
	j.equal(errors.Is(j.mail(0, driver.Mail{Outbox: []driver.Message{refused}}), store.ErrConflict), true)
	id, first := refused.Receipt.Stored()
	j.equal([]any{id, first}, []any{int64(0), false})
}

func testRecalls(j *inboxTest) {
	ids, _ := j.post(0, driver.Mail{Outbox: []driver.Message{message("\xffb", "1", 0), message("\xffb", "2", 0), message("c", "3", 0)}})
	recalls := []driver.Recall{{Type: "t", Entity: "\xffb", ID: ids[0]}, {Type: "other", Entity: "c", ID: ids[2]}, {Type: "t", Entity: "c", ID: ids[1]}}
	j.equal(errors.Is(j.mail(0, driver.Mail{Recalls: recalls}), store.ErrConflict), true)
	j.expect("\xffb", "1 2", 0)
	for after := range int64(2) { // the second finds nothing
		j.equal(j.mail(after+1, driver.Mail{Recalls: recalls}), nil)
		j.expect("\xffb", "2", 0)
		j.expect("c", "3", 0)
	}
}
