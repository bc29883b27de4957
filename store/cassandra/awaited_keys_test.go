//go:build acceptance

package cassandra_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
)

// delayedRepeat gives an entity to each order in which a key's result and its delayed repeat can be stored.
func (k keyspace) delayedRepeat(t *testing.T) {
	const ttl = 4 * time.Second
	f := newFixture(t, k.openFull(t))
	keys := []string{"key:pay", fmt.Sprintf("fingerprint:%x", sha256.Sum256([]byte("key:pay"))), "key:other"}
	handle := func(id string) {
		w := f.state(id, 0)
		for _, key := range keys {
			w.Results = append(w.Results, store.Result{Key: key, Data: []byte("reply"), TTL: ttl})
		}
		f.commit(w)
	}
	repeat := func(id, key string, delay time.Duration) {
		m := text(id, "pay")
		m.Key, m.Due = key, time.Now().Add(delay).UnixMicro()
		f.send(m)
	}
	repeat("before", "pay", time.Hour)
	repeat("before", "pay", time.Millisecond)
	handle("before")
	handle("after")
	repeat("after", "pay", time.Hour)
	repeat("after", "pay", time.Second)
	handle("quoted")
	repeat("quoted", `"pay"`, time.Hour)
	time.Sleep(ttl + 4*time.Second)
	for _, id := range []string{"before", "after", "quoted"} {
		found := must(f.db.Results(t.Context(), f.ring, []store.CommandID{{Entity: id, Key: keys[0]}, {Entity: id, Key: keys[1]}, {Entity: id, Key: keys[2]}}))
		f.equal("replies of "+id, fmt.Sprintf("%s,%s,%s", found[0].Data, found[1].Data, found[2].Data), "reply,reply,")
		f.equal("listed key of "+id, slices.Contains(must(f.db.ResultKeys(t.Context(), f.ring, id, "", 10)), keys[0]), true)
	}
}
