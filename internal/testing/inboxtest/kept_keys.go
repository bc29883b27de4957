package inboxtest

import (
	"crypto/rand"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A keyHolder is one entity of a store that keeps keys.
type keyHolder struct {
	t      *testing.T
	db     store.Store
	tenure driver.Ownership
	entity string
}

func (h keyHolder) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h keyHolder) commit(mail driver.Mail, results ...driver.Result) {
	h.t.Helper()
	w := driver.Write{Ownership: h.tenure, Entity: h.entity, Results: results, Mail: mail}
	h.check(h.db.Commit(h.t.Context(), driver.Batch{Writer: rand.Text(), Number: 1, Writes: []driver.Write{w}}))
}

func (h keyHolder) read(key string) driver.Result {
	h.t.Helper()
	found, err := h.db.Results(h.t.Context(), driver.TypeID{Cluster: "c", Type: "t"}, []driver.ResultQuery{{Entity: h.entity, Key: key}})
	h.check(err)
	return found[0]
}

// expect checks a result, and that its reported expiry is ttl after a time between from and now.
func (h keyHolder) expect(key, data string, from time.Time, ttl time.Duration) {
	h.t.Helper()
	got := h.read(key)
	if string(got.Data) != data {
		h.t.Errorf("the result %.60q is %q, want %q", key, got.Data, data)
	}
	if data == "" {
		return // a deleted result has no expiry
	}
	written := time.UnixMicro(got.Expiry).Add(-ttl)
	if written.Before(from.Truncate(time.Second)) || written.After(time.Now()) {
		h.t.Errorf("the result %.60q expires %v after %v, but was written after %v", key, ttl, written, from)
	}
}

// RunKeptKeys checks, for keys in many scripts, that a waiting message keeps its key's result and no other, that the
// result's original expiry stays known, and that it can be replaced. The store must be empty.
func RunKeptKeys(t *testing.T, db store.Store) {
	h := keyHolder{t: t, db: db, tenure: driver.Ownership{Shard: driver.Shard{Cluster: "c", Type: "t", ID: "0"}, Epoch: driver.Epoch{Term: 1, N: 1}}}
	h.check(db.Claim(t.Context(), h.tenure))
	keys := []string{
		"k", "even", "loyer-février", "invoice-Álvarez", "請求書-😀", `"é"`, `{"ü":"a\b"}`, "é\x1f", "k\xff", "a\x00b", "run 1/é",
		strings.Repeat("é", 255), strings.Repeat("請", 200), strings.Repeat("x", 300), strings.Repeat("long", 512),
	}
	for i, key := range keys {
		h.entity = strconv.Itoa(i)
		began, plain, scoped := time.Now(), "key:"+store.EntityKey(key), "key:"+store.EntityKey("run 7/"+key)
		first := func(key string) driver.Result {
			return driver.Result{Key: key, Data: []byte("first"), TTL: time.Millisecond}
		}
		waiting := driver.Message{Type: "t", Entity: h.entity, Key: key, Sent: began.UnixMicro()}
		h.commit(driver.Mail{Outbox: []driver.Message{waiting}}, first(plain), first(scoped), first("key:Á other"))
		time.Sleep(5 * time.Millisecond)
		_, err := db.ExpireResults(t.Context(), driver.MaxPage)
		h.check(err)
		h.expect(plain, "first", began, time.Millisecond)
		h.expect(scoped, "first", began, time.Millisecond)
		h.expect("key:Á other", "", began, 0)

		for _, renewed := range []string{plain, "key:Á other"} {
			h.commit(driver.Mail{}, driver.Result{Key: renewed, Data: []byte("second"), TTL: time.Hour, Renews: true})
			h.expect(renewed, "second", began, time.Hour)
		}
	}
}
