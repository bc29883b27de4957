package mux

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

func TestLoopbackWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoopback(&Mux{maxFrame: 1 << 16, queue: 1 << 20})
		for i := range loopbackQueue {
			if err := l.send(peerlink.User, nil); err != nil {
				t.Fatalf("send %d: %v", i, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.sendWait(ctx, peerlink.User, nil); !errors.Is(err, transport.ErrFull) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("sendWait without room: %v, want ErrFull and DeadlineExceeded", err)
		}
		outcome := make(chan error)
		go func() { outcome <- l.sendWait(t.Context(), peerlink.User, nil) }()
		synctest.Wait()
		<-l.queue
		if err := <-outcome; err != nil {
			t.Errorf("sendWait when there is room: %v", err)
		}
	})
}
