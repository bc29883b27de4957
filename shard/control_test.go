package shard

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// The control lane carries heartbeats too, so that its reader never waits for a
// busy type: what does not fit is counted and let go. A marker waits.
func TestFullInboxHoldsUpNoHeartbeat(t *testing.T) {
	in(t, func(w *world) {
		l := newLedger(t)
		n, other := w.start(), w.start()
		e := joinOn(t, n, l.declare(n))
		time.Sleep(time.Second)
		busy := make(chan struct{})
		go e.r.control.Query(func(time.Time) { <-busy }) // the loop does not look at what comes in
		synctest.Wait()
		frame := protocol.Append(nil, protocol.GetShardHomes{Shards: []string{"1"}})
		port := n.ports["troupe.shard/room"].(placementPort)
		for range control.InboxSize + 10 {
			port.Receive(other.id, 0, frame)
		}
		port.NoPort(other.id)
		if got := e.Region().Drops()[control.DropBusy]; got != 11 {
			t.Errorf("%d control messages dropped, want 11", got)
		}
		for range control.InboxSize {
			e.r.control.Mark(region.Marked{From: other.id, Shard: "1"})
		}
		taken := make(chan struct{})
		go func() {
			e.r.control.Mark(region.Marked{From: other.id, Shard: "1"})
			close(taken)
		}()
		synctest.Wait()
		select {
		case <-taken:
			t.Error("a marker did not wait for room")
		default:
		}
		close(busy)
		<-taken
	})
}
