package mux

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

func TestLoopbackIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoopback(&Mux{maxFrame: 1 << 16, queue: 1 << 20})
		for i := range loopbackQueue {
			if err := l.send(peerlink.User, nil); err != nil {
				t.Fatalf("send %d: %v", i, err)
			}
		}
		if err := l.send(peerlink.User, nil); !errors.Is(err, transport.ErrFull) || l.beforeWrite(func() {}) {
			t.Errorf("send without room: %v, want ErrFull, and no producer accepted", err)
		}
		<-l.queue
		if err := l.send(peerlink.User, nil); err != nil {
			t.Errorf("send when there is room: %v", err)
		}
	})
}
