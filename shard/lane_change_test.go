package shard

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// The return of message 7 is delayed, and message 8 takes another lane.
func TestAChangeOfLaneKeepsTheOrderOfReturnedMessages(t *testing.T) {
	in(t, func(w *world) {
		l := newLedger(t)
		a, b := w.start("edge"), w.start("dad")
		var lossy atomic.Bool
		w.loses = func(from, _ member.ID, lane peerlink.Lane, f []byte) bool {
			return lossy.Load() && from == b.id && lane == peerlink.User && f[0] == 1 // batches of lane 0 only
		}
		declare := func(n *fakeNode, buffer int) *Entities[msg] {
			typ := l.declare(n)
			typ.Role, typ.Mailbox, typ.Buffer = "dad", 1, buffer
			typ.ShardOf = func(id string, _ int) int { return int(id[0] - '0') }
			return joinOn(t, n, typ)
		}
		onA, _ := declare(a, 1000), declare(b, 1)
		tell(t, onA, "1", say{From: "w", N: 1})
		tell(t, onA, "2", say{From: "w", N: 1})
		time.Sleep(5 * time.Second)
		tell(t, onA, "1", say{From: "x", N: 1, Work: 200 * time.Millisecond})
		time.Sleep(5 * time.Millisecond)
		for n := 2; n <= 6; n++ {
			tell(t, onA, "1", say{From: "x", N: n})
		}
		time.Sleep(5 * time.Millisecond)
		lossy.Store(true)
		tell(t, onA, "1", say{From: "x", N: 7}) // no room: returned in lane 0
		time.Sleep(5 * time.Millisecond)
		for i := range 200 { // a backlog widens the link
			tell(t, onA, "2"+strings.Repeat("y", i+1), say{From: strings.Repeat("z", 20<<10)})
		}
		time.Sleep(150 * time.Millisecond)
		tell(t, onA, "1", say{From: "x", N: 8})
		time.Sleep(time.Second)
		lossy.Store(false)
		time.Sleep(10 * time.Second)
		l.complete([]string{"1"}, []string{"x"}, 8)
	})
}
