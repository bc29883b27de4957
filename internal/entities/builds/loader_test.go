package builds

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A rationedStore fails each Get after a number of them.
type rationedStore struct {
	store.Store
	left atomic.Int64
}

func (s *rationedStore) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if s.left.Add(-1) < 0 {
		return driver.Entry{}, errors.New("timeout")
	}
	return s.Store.Get(ctx, shard, key)
}

// fullCatalog records as many builds as a store keeps. Each has 50 types, of which one differs from the build before.
func fullCatalog(tb testing.TB) Store {
	s := Store{store.NewMemory(), "shop"}
	state := map[string]string{"": "struct"}
	for i := range 20 {
		state[fmt.Sprint(".field", i)] = "string"
	}
	var record structure.Record
	record.Storage, record.States = structure.Stored, map[string]map[string]string{"state": state}
	b := &Build{Types: map[string]Type{}}
	for i := range 50 {
		b.Types[fmt.Sprint("type", i)] = Type{Record: record}
	}
	var c Catalog
	for i := range maxBuilds {
		b.Types[fmt.Sprint("type", i%50)] = Type{Record: record, Version: i + 1}
		id := b.ID()
		if err := s.save(tb.Context(), id, b); err != nil {
			tb.Fatal(err)
		}
		c = c.with(start{node: int64(i), id: id, at: time.Now()}, nil)
	}
	if err := s.replace(tb.Context(), View{}, c); err != nil {
		tb.Fatal(err)
	}
	return s
}

func TestAReadContinuesWhereTheLastOneHasFailed(t *testing.T) {
	s := fullCatalog(t)
	db := &rationedStore{Store: s.DB}
	l := newLoader(Store{db, s.Cluster}, allEntries)

	db.left.Store(150)
	if _, err := l.history(t.Context(), nil); err == nil {
		t.Fatal("150 requests have read 200 builds")
	}
	db.left.Store(150)
	h, err := l.history(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	hosts := h.hostsOf("type49")
	if len(hosts) != maxBuilds || hosts[0].Version != 0 || hosts[maxBuilds-1].Version != maxBuilds {
		t.Errorf("got %d hosts, want %d with the declarations of their own builds", len(hosts), maxBuilds)
	}
}

func BenchmarkHistory(b *testing.B) {
	s := fullCatalog(b)
	for name, selected := range map[string]func(View) []Entry{"all": allEntries, "current": currentEntries} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := newLoader(s, selected).history(b.Context(), nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
