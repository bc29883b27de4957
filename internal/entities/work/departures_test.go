package work

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type slowState struct {
	driver.State
	reads atomic.Int64
}

func (s *slowState) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	s.reads.Add(1)
	time.Sleep(time.Millisecond)
	return s.State.Get(ctx, shard, key)
}

// If the callers waited for a mutex, virtual time would stand still and the read would never end.
func TestDeparturesShareASlowRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDepartures(fakeNode{store.NewMemory()}, "job")
		if err := d.add(t.Context(), 7); err != nil {
			t.Fatal(err)
		}
		db := &slowState{State: d.db}
		d.db = db
		var callers sync.WaitGroup
		for range 12 {
			callers.Go(func() {
				if !d.has(t.Context(), 7) {
					t.Error("has(7) = false, want true")
				}
			})
		}
		callers.Wait()
		if n := db.reads.Load(); n != 1 {
			t.Errorf("%d reads, want 1", n)
		}
	})
}
