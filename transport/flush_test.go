package transport_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/transport"
)

// The connection holds all frames, so the sender sees no progress while the peer handles them.
func TestFlushWaitsForASlowPeerUntilItsDeadline(t *testing.T) {
	const frames, each = 30, time.Second // longer than WriteTimeout
	for name, c := range map[string]struct {
		limit time.Duration // of the context; 0 for none
		want  int64
	}{
		"deadline":    {time.Minute, frames},
		"no deadline": {0, 9},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var handled atomic.Int64
				network := transport.NewMemory()
				listen := func(uid int64, h peerlink.Handler) transport.Endpoint {
					e, err := network.Listen(t.Context(), transport.Config{Cluster: "c", Listen: member.Address{Host: "h"}, UID: uid}, h)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = e.Close(context.Background()) })
					return e
				}
				a := listen(1, &linktest.Recorder{})
				b := listen(2, &linktest.Recorder{Gate: func(linktest.Frame) {
					time.Sleep(each + time.Millisecond)
					handled.Add(1)
				}})
				for range frames {
					if err := a.Send(b.Self(), peerlink.User, []byte("frame")); err != nil {
						t.Fatal(err)
					}
				}
				ctx := t.Context()
				if c.limit > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, c.limit)
					defer cancel()
				}
				if err := a.(peerlink.Flusher).Flush(ctx); err != nil || handled.Load() != c.want {
					t.Errorf("Flush = %v with %d of %d frames handled, want nil with %d", err, handled.Load(), frames, c.want)
				}
			})
		})
	}
}
