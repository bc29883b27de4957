package remote

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/node/pause"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// Remote refs can be waited for, and their asks are pooled.
var (
	_ actor.Door[int] = door[int]{}
	_ interface {
		DeliverWait(ctx context.Context, key string, m int) error
	} = door[int]{}
	_ actor.Host = door[int]{}
)

func TestRefusalOfAFullLaneIsThatOfAFullMailboxToo(t *testing.T) {
	id := member.ID{UID: 1}
	for _, tt := range []struct {
		cause error
		full  bool
	}{
		{&transport.FullError{Peer: id, Lane: peerlink.User, Setting: "Config.Queue"}, true},
		{peerlink.ErrClosed, false},
	} {
		err := &notSent{id, "door", tt.cause}
		if got := errors.Is(err, actor.ErrFull); got != tt.full || !errors.Is(err, tt.cause) {
			t.Errorf("%v: is actor.ErrFull %v, want %v; is its cause %v, want true", err, got, tt.full, errors.Is(err, tt.cause))
		}
	}
}

func FuzzAckAndStatusFrames(f *testing.F) {
	env := new(node.Env)
	ports := mux.New(env, pause.New(env, time.Hour), transport.Config{Lanes: 1, MaxFrame: 1 << 16, Queue: 1 << 20})
	n := New(env, ports, actor.Home{}, 1<<16)
	f.Cleanup(ports.Close)
	f.Cleanup(n.Close)
	for _, size := range []int{0, 7, 8, 9, 16, 18} {
		for kind := range byte(4) {
			f.Add(append([]byte{kind}, make([]byte, size)...))
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		before := n.Drops.Read()
		n.outboxes.Receive(n.Self, peerlink.Control, frame)
		n.inbound.Receive(n.Self, peerlink.Control, frame)
		after := n.Drops.Read()
		if len(frame)%8 != 1 && after[node.DropBadReply] == before[node.DropBadReply] ||
			len(frame)%9 != 1 && after[node.DropBadEnvelope] == before[node.DropBadEnvelope] {
			t.Errorf("the truncated frame %x was not counted", frame)
		}
	})
}
