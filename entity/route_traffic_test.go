//go:build full || acceptance

package entity_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
)

// A routeTap counts the frames that a node receives about routes and about the type "t0", and can lose the former.
type routeTap struct {
	transport.Transport
	peerlink.Handler
	frames, bytes *atomic.Int64
	loses         *atomic.Bool
}

func newRouteTap() routeTap {
	return routeTap{frames: new(atomic.Int64), bytes: new(atomic.Int64), loses: new(atomic.Bool)}
}

func (w routeTap) install(_ int, c *troupe.Config) {
	w.Transport = c.Transport
	c.Transport = w
}

func (w routeTap) Listen(ctx context.Context, c transport.Config, h peerlink.Handler) (transport.Endpoint, error) {
	w.Handler = h
	return w.Transport.Listen(ctx, c, w)
}

func (w routeTap) Receive(from troupe.ID, lane peerlink.Lane, frame []byte) {
	port := binary.BigEndian.Uint32(frame)
	isCheck := port == fields.Hash("troupe.routes")
	if isCheck || port == fields.Hash("troupe.messages/t0") {
		w.frames.Add(1)
		w.bytes.Add(int64(len(frame)))
	}
	if !isCheck || !w.loses.Load() {
		w.Handler.Receive(from, lane, frame)
	}
}

func TestConfirmedRoutesCauseNoTraffic(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		tap := newRouteTap()
		c := troupetest.New(t, 3, func(n *troupe.Node) (all []*entity.Client[int], _ error) {
			for i := range 10 {
				all = append(all, ok(entity.InMemory[int](fmt.Sprint("t", i)).Join(n, entity.Sharding{Shards: 64})))
			}
			return all, nil
		}, tap.install)
		time.Sleep(10 * time.Second)
		for i := range 30_000 {
			ok(entityhook.Locate(c.App(i % 3)[i%10], fmt.Sprint(i)))
		}
		time.Sleep(time.Minute)
		t.Logf("the confirmations took %d frames with %d bytes", tap.frames.Load(), tap.bytes.Load())
		if frames := tap.frames.Swap(0); frames == 0 || frames > 24 {
			t.Errorf("the confirmations took %d frames, want 1 to 24", frames)
		}
		time.Sleep(time.Minute)
		equal(t, tap.frames.Load(), 0)
	})
}

func TestLostChecksOfRoutesAreRepeated(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		a := newTakeover(t, "till")
		time.Sleep(5 * time.Second)
		a.tap.loses.Store(true)
		next := a.missAnnouncement(t)
		equal(t, a.ownerSeenBy(2), 1-next)
		a.tap.loses.Store(false)
		time.Sleep(2 * time.Second)
		equal(t, a.ownerSeenBy(2), next)
	})
}
