package indextest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A population is a type with many entities, of which a few are bad.
type population struct {
	*run
	db   store.Store
	size int
}

// RunWithBadRecords adds and rebuilds an index under traffic, over a duplicate, an oversized key and a damaged record.
func RunWithBadRecords(t *testing.T, db store.Store, size int) {
	p := population{&run{t: t}, db, size}
	p.cluster = troupetest.New(t, 2, p.join, func(_ int, c *troupe.Config) { c.Name, c.Store = "bad-records", db })
	p.fill()
	ctx, stop := context.WithCancel(t.Context())
	var users sync.WaitGroup
	defer users.Wait()
	defer stop()
	users.Go(func() { p.edit(ctx, func(n int) string { return idOf(n % size) }) })
	p.indexed.Store(true)
	p.check(errors.Join(p.cluster.Restart(0), p.cluster.Restart(1)))
	const named = `^ready \[damaged: .*checksum.* long: .*limit 512 twin1 and twin2 have the same key\]$`
	p.awaitStatus(named)
	users.Go(func() { p.edit(ctx, func(n int) string { return idOf(size + n) }) })
	users.Go(func() { p.lookUp(ctx) })
	p.check(index.Rebuild(ctx, p.cluster.Node(0), "stored", "email"))
	p.awaitStatus(named)
	p.put("twin1", user{Version: 2})
	p.put("long", user{Version: 2, Email: "short"})
	p.put("donor", user{Version: 2, Email: "restored"})
	sound := p.snapshot("donor")
	p.put("donor", user{})
	p.overwriteDamaged(sound)
	p.awaitStatus(`^ready \[\]$`)
	all, err := p.search(p.cluster.App(1)[stored], stored, 1)
	p.check(err)
	for n := range size {
		if len(all.found[idOf(n)]) != 1 {
			t.Fatalf("%s has the entries %v", idOf(n), all.found[idOf(n)])
		}
	}
	for email, id := range map[string]string{"same": "twin2", "short": "long", "restored": "damaged"} {
		p.expectOwner(email, id)
	}
	t.Logf("%d entities, %d commands, %d lookups", size, p.commands.Load(), p.searched.Load())
}

func (p population) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Error(err)
	}
}

func (p population) put(id string, u user) {
	p.check(p.set(rand.New(rand.NewPCG(0, uint64(u.Version))), stored, id, u.Version, u))
}

func (p population) fill() {
	const writers = 32
	var all sync.WaitGroup
	for first := range writers {
		all.Go(func() {
			for n := first; n < p.size; n += writers {
				p.put(idOf(n), user{Version: 1, Email: idOf(n)})
			}
		})
	}
	all.Wait()
	for id, email := range map[string]string{"twin1": "same", "twin2": "same", "long": strings.Repeat("x", 600), "donor": "donor"} {
		p.put(id, user{Version: 1, Email: email})
	}
	damaged := p.snapshot("donor")
	damaged.Checksum++
	p.overwriteDamaged(damaged)
}

var populationRing = driver.TypeID{Cluster: "bad-records", Type: "stored"}

func (p population) snapshot(id string) driver.Snapshot {
	found, err := p.db.Load(p.t.Context(), populationRing, []driver.Query{{Entity: id, Limit: 1, Snapshot: true}})
	if err != nil {
		p.t.Fatal(err)
	}
	return found[0].Snapshot
}

// overwriteDamaged writes no entries, so the index must notice the change by itself.
func (p population) overwriteDamaged(s driver.Snapshot) {
	w := driver.Write{Entity: "damaged", After: s.Seq - 1, Snapshot: &s}
	w.Ownership.Shard = populationRing.Shard(p.cluster.App(0)[stored].client.Region().ShardOf(w.Entity))
	w.Ownership.Epoch.Term = 1
	err := p.db.Claim(p.t.Context(), w.Ownership)
	if stale, ok := errors.AsType[*driver.StaleEpochError](err); ok {
		w.Ownership.Epoch = stale.Highest
	}
	p.check(p.db.Commit(p.t.Context(), driver.Batch{Writer: "operator", Number: s.Seq, Writes: []driver.Write{w}}))
}

func (p population) edit(ctx context.Context, id func(n int) string) {
	for n := 2; ctx.Err() == nil; n++ {
		p.put(id(n), user{Version: n, Email: id(n)})
		p.commands.Add(1)
		time.Sleep(50 * time.Millisecond)
	}
}

func (p population) lookUp(ctx context.Context) {
	for ; ctx.Err() == nil && !p.t.Failed(); time.Sleep(20 * time.Millisecond) {
		id := idOf(rand.IntN(p.size))
		p.expectOwner(id, id)
		p.searched.Add(1)
	}
}

func (p population) expectOwner(email, id string) {
	k, found := p.cluster.App(1)[stored], ""
	for e, err := range k.indexes[1].Find(p.t.Context(), k.client, entity.IndexQuery{Prefix: entity.IndexKey{email}}) {
		p.check(err)
		found += e.ID
	}
	if found != id {
		p.t.Errorf("%s belongs to %q, want %q", email, found, id)
	}
}

// awaitStatus takes a pattern for the index by email. Each change of the status renews its patience.
func (p population) awaitStatus(pattern string) {
	var s index.Status
	for !regexp.MustCompile(pattern).MatchString(fmt.Sprint(s.State, " ", slices.Sorted(slices.Values(s.Failures)))) {
		before := fmt.Sprint(s)
		p.await(pattern+" after "+before, func() bool {
			if all, _ := index.List(p.t.Context(), p.cluster.Node(0)); len(all) == kinds*len(fields) {
				s = all[len(all)-len(fields)]
			}
			return fmt.Sprint(s) != before
		})
	}
}
