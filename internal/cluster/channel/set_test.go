package channel

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// A node is a set with a port that delivers each lane in order. The first lane is slow.
type node struct {
	*Set
	id    member.ID
	peer  *node
	isCut atomic.Bool
	lanes [2]chan []byte
	waits bool // the component awaits a record

	mu     sync.Mutex
	events []string
}

func pair(t *testing.T) (caller, owner *node) {
	done := make(chan struct{})
	t.Cleanup(func() { close(done) })
	caller, owner = &node{id: member.ID{UID: 1}}, &node{id: member.ID{UID: 2}}
	caller.peer, owner.peer = owner, caller
	discard := func(_ member.ID, err error) {
		if !strings.Contains(err.Error(), "the handler fails") {
			t.Error(err)
		}
	}
	for _, n := range []*node{caller, owner} {
		n.Set = NewSet(Config{Self: n.id, CallOnly: n == caller, Lanes: 2, Queue: 1 << 20, Done: done, Discard: discard}, handler{n})
		n.Start(n)
		for lane := range n.lanes {
			n.lanes[lane] = make(chan []byte, 10_000)
		}
	}
	for _, n := range []*node{caller, owner} {
		for lane, frames := range n.lanes {
			go func() {
				for {
					select {
					case frame := <-frames:
						select {
						case <-time.After(time.Duration(10-9*lane) * time.Millisecond):
						case <-done:
						}
						n.peer.Receive(n.id, 0, frame)
					case <-done:
						return
					}
				}
			}()
		}
	}
	return caller, owner
}

func (*node) Lane(hash uint32) peerlink.Lane                    { return peerlink.Lane(hash % 2) }
func (*node) Header(dst []byte) []byte                          { return dst }
func (*node) BeforeWrite(member.ID, peerlink.Lane, func()) bool { return false }

func (n *node) SendFrame(_ member.ID, lane peerlink.Lane, frame []byte) error {
	if !n.isCut.Load() {
		n.lanes[lane] <- slices.Clone(frame)
	}
	return nil
}

func (n *node) note(event string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, event)
}

func (n *node) put(record string) { n.Link(n.peer.id).First().Put(0, []byte(record), nil) }

func (n *node) want(t *testing.T, events string) {
	t.Helper()
	n.wantAfter(t, 3*time.Second, events)
}

func (n *node) wantAfter(t *testing.T, wait time.Duration, events string) {
	t.Helper()
	time.Sleep(wait)
	n.mu.Lock()
	defer n.mu.Unlock()
	if got := fmt.Sprint(n.events); got != events {
		t.Errorf("node %d has seen %s, want %s", n.id.UID, got, events)
	}
	n.events = nil
}

type handler struct{ *node }

func (h handler) Closed(*Link)      { h.note("closed") }
func (h handler) Awaits(*Link) bool { return h.waits }

func (h handler) Receive(_ *Channel, b *Batch) {
	for record := b.Next(); record != nil; record = b.Next() {
		if string(record) == "panic" {
			panic("the handler fails")
		}
		h.note(string(record))
	}
}

func TestAQuietLinkToALiveCallerStaysOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		caller.put("a")
		time.Sleep(3 * ForgetAfter)
		owner.put("reply")
		caller.want(t, "[reply]")
		owner.want(t, "[a]")
		caller.isCut.Store(true)
		time.Sleep(ForgetAfter + 3*sweepEvery)
		caller.want(t, "[closed]")
		owner.want(t, "[closed]")
	})
}

func TestAPanicCostsOnlyItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		caller.isCut.Store(true)
		for _, record := range []string{"a", "panic", "b", "panic"} {
			caller.put(record)
		}
		caller.isCut.Store(false)
		owner.want(t, "[a b]")
	})
}

func TestACallerThatWasForgottenLearnsOfItAndStartsAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		caller.waits = true
		caller.put("a")
		owner.want(t, "[a]")
		caller.isCut.Store(true)
		caller.put("in doubt")
		time.Sleep(ForgetAfter + 2*sweepEvery)
		caller.isCut.Store(false)
		caller.want(t, "[closed]")
		caller.put("b")
		owner.put("reply")
		owner.want(t, "[closed b]")
		caller.want(t, "[reply]")
	})
}

func TestTheLinkToAMemberLastsUntilItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		caller.waits = true
		owner.SetView(&member.View{Members: []member.Member{{ID: caller.id, Status: member.Up}}})
		owner.isCut.Store(true)
		owner.put("kept")
		time.Sleep(2 * ForgetAfter)
		owner.isCut.Store(false)
		caller.want(t, "[kept]")
		owner.SetView(&member.View{Departed: []member.Departure{{ID: caller.id}}})
		caller.put("too late")
		owner.want(t, "[closed]")
		if l := owner.Link(caller.id); !l.IsClosed() {
			t.Error("a new link to the removed member is open")
		}
	})
}

func TestAStreamKeepsItsOrderWhenItChangesItsLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		l := caller.Link(owner.id)
		s := NewStream(l, 1)
		offer := func(record string) {
			if err := s.Offer([]byte(record), nil); err != nil {
				t.Fatal(err)
			}
		}
		offer("a")
		l.resize(1)
		offer("b") // the second lane is quicker
		owner.want(t, "[a b]")
		offer("c")
		if s.channel.index != 1 {
			t.Error("the stream has not moved to the second lane")
		}
		owner.want(t, "[c]")
	})
}

// oneFrame is a little more than a frame takes in the first lane, and less than a hold may last.
const oneFrame = 11 * time.Millisecond

func TestAChannelWaitsForTwoHoldsAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		var first, second, third Hold
		first.Begin(caller.Set)
		caller.put("a")
		second.Begin(caller.Set)
		first.Release()
		owner.wantAfter(t, oneFrame, "[]")
		caller.put("b")
		third.Begin(caller.Set)
		second.Release()
		owner.wantAfter(t, oneFrame, "[a b]")
		third.Release()
		caller.put("c")
		owner.wantAfter(t, oneFrame, "[c]")
	})
}

func TestTheLastHoldReleasesItsChannelsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		var first, second Hold
		first.Begin(caller.Set)
		caller.put("a")
		second.Begin(caller.Set)
		second.Release()
		owner.wantAfter(t, oneFrame, "[]")
		first.Release()
		owner.wantAfter(t, oneFrame, "[a]")
	})
}

func TestAHoldThatIsNeverReleasedDelaysEachWriteOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, owner := pair(t)
		new(Hold).Begin(caller.Set)
		for _, record := range []string{"a", "b"} {
			caller.put(record)
			owner.wantAfter(t, ackAfter+oneFrame, "["+record+"]")
		}
	})
}
