// Package transfer copies a leaving node's unacknowledged messages to other nodes.
package transfer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

const (
	// custodians is how many nodes receive a leaving node's unacknowledged messages. Copies are
	// not renewed, so the messages survive any two crashes.
	custodians = 3
	// transferRetry is how long a node may acknowledge nothing before the rest is sent again and
	// further nodes are tried. It may not have joined the type.
	transferRetry = 200 * time.Millisecond
)

// A transfer copies a leaving node's unacknowledged messages to other nodes.
type Transfer struct {
	port   control.Port
	frames []frame // fixed once run has begun

	mu    sync.Mutex
	peers map[troupe.ID]*peer
}

type frame struct {
	lane peerlink.Lane
	data []byte
}

type peer struct {
	acked    []bool
	missing  int
	next     int // index of the next frame to send
	progress time.Time
}

// Add appends the frame of a message of sender, numbered n, that follows the one numbered after.
func (t *Transfer) Add(lane peerlink.Lane, sender troupe.ID, data []byte, n, after uint64) {
	inner, message, _ := envelope.Parse(data)
	inner.Number, inner.After = n, after
	e := envelope.Header{Kind: envelope.Entrust, Shard: inner.Shard, Node: sender, Correlation: uint64(len(t.frames))}
	t.frames = append(t.frames, frame{lane, append(inner.Append(e.Append(nil)), message...)})
}

// Messages returns the frames of the messages that were added.
func (t *Transfer) Messages() (all [][]byte) {
	for _, f := range t.frames {
		_, inner, _ := envelope.Parse(f.data)
		all = append(all, inner)
	}
	return all
}

// Acknowledged records a custodian's acknowledgement.
func (t *Transfer) Acknowledged(from troupe.ID, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[from]; p != nil && index < uint64(len(p.acked)) && !p.acked[index] {
		p.acked[index], p.progress = true, time.Now()
		p.missing--
	}
}

// Run sends the frames until enough nodes have them or ctx ends. It returns how many have all.
func (t *Transfer) Run(ctx context.Context, view *troupe.View) (copies int) {
	candidates := custodiansIn(view)
	tick := time.NewTicker(control.RetryAfter)
	defer tick.Stop()
	for began := time.Now(); ; {
		tried := min(len(candidates), custodians*(1+int(time.Since(began)/transferRetry)))
		if copies = t.send(candidates[:tried]); copies >= min(custodians, len(candidates)) {
			return copies
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return copies
		}
	}
}

func (t *Transfer) send(to []troupe.ID) (copies int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range to {
		p := t.peers[id]
		if p == nil {
			p = &peer{acked: make([]bool, len(t.frames)), missing: len(t.frames)}
			t.peers[id] = p
		}
		if p.missing == 0 {
			copies++
			continue
		}
		if time.Since(p.progress) >= transferRetry {
			p.next, p.progress = 0, time.Now()
		}
		for ; p.next < len(t.frames) && (p.next == 0 || p.acked[0]); p.next++ { // the first is a probe
			if f := t.frames[p.next]; !p.acked[p.next] && t.port.Send(id, f.lane, f.data) != nil {
				break
			}
		}
	}
	return copies
}

// custodiansIn returns the reachable members that are staying, youngest first: in a rolling
// restart those leave last.
func custodiansIn(v *troupe.View) (ids []troupe.ID) {
	if v == nil {
		return nil
	}
	self, _ := v.SelfMember()
	members := slices.Clone(v.Members)
	sorting.Stable(members, func(a, b troupe.Member) int { return cmp.Compare(b.UpNumber, a.UpNumber) })
	for _, m := range members {
		if m.ID != self.ID && m.Status == troupe.Up && m.DataCenter == v.DataCenter && v.Reachable(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// New returns an empty transfer.
func New(port control.Port) *Transfer { return &Transfer{port: port, peers: map[troupe.ID]*peer{}} }

// Len returns the number of messages added.
func (t *Transfer) Len() int { return len(t.frames) }
