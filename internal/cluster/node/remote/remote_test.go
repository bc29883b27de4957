package remote

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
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

func FuzzRecords(f *testing.F) {
	env := &node.Env{View: func() *member.View { return new(member.View) }}
	ports := mux.New(env, pause.New(env, time.Hour), transport.Config{Lanes: 1, MaxFrame: 1 << 16, Queue: 1 << 20})
	n := New(env, ports, actor.Home{}, 1<<16)
	f.Cleanup(ports.Close)
	for _, kind := range []call.Kind{0, call.Value, call.Stage, call.Cancel, kindRequest} {
		f.Add(call.AppendHeader(nil, kind, 1))
		f.Add(append(call.AppendHeader(nil, kind, 1), 1, 'a', 0))
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		before, self := n.Drops.Read(), n.links.Link(n.Self)
		self.First().Put(0, record, nil)
		if arrived := self.Flush(t.Context(), func(silence time.Duration) bool { return silence > time.Minute }); !arrived {
			t.Fatal("the record has not arrived")
		}
		isTruncated := len(record) > 0 && len(record) < call.HeaderSize
		if isTruncated && n.Drops.Read()[node.DropBadEnvelope] == before[node.DropBadEnvelope] {
			t.Errorf("the truncated record %x was not counted", record)
		}
	})
}
