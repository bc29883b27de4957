package transporttest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/transport"
)

type flushingEndpoint interface {
	transport.Endpoint
	peerlink.Flusher
}

func flusher(t *testing.T, e transport.Endpoint) flushingEndpoint {
	t.Helper()
	f, ok := e.(flushingEndpoint)
	if !ok {
		t.Skipf("%T is no Flusher", e)
	}
	return f
}

// flush: several goroutines send small and large frames in one lane, and flush while the others go on.
func flush(t *testing.T, tr transport.Transport) {
	var gotA, gotB linktest.Recorder
	endpoint, b := pair(t, tr, &gotA, &gotB)
	a := flusher(t, endpoint)
	ctx, cancel := context.WithTimeout(t.Context(), linktest.Patience)
	defer cancel()
	const senders, rounds, each, large = 3, 8, 40, 200 << 10
	var wg sync.WaitGroup
	for sender := range senders {
		wg.Go(func() {
			for n := range rounds * each {
				payload := append(number(n), byte(sender))
				if n%each == each-sender-1 {
					payload = append(payload, make([]byte, large)...)
				}
				if err := a.Send(b.Self(), peerlink.User.Stream(uint32(sender)), payload); err != nil {
					t.Errorf("Send: %v", err)
					return
				}
				if n%each < each-1 {
					continue
				}
				err := a.Flush(ctx)
				if got := inOrderOf(gotB.Frames(), byte(sender), large); err != nil || got != n+1 {
					t.Errorf("sender %d: %d of %d frames have arrived whole and in order after Flush: %v", sender, got, n+1, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if links := gotA.Links(); len(links) != 1 || !links[0].Up {
		t.Errorf("links %v, want one that stays up", links)
	}
}

// inOrderOf counts one sender's frames of flush, up to the first that is wrong.
func inOrderOf(frames []linktest.Frame, sender byte, large int) (n int) {
	for _, f := range frames {
		head := len(number(0))
		if size := len(f.Payload) - head - 1; size != 0 && size != large {
			break
		}
		if f.Payload[head] != sender {
			continue
		}
		if f.Payload = f.Payload[:head]; !isNumber(f, n) {
			break
		}
		n++
	}
	return n
}

// flushEnds: Flush waits for a slow handler until its context ends, and not for a peer that is gone.
func flushEnds(t *testing.T, tr transport.Transport) {
	release := make(chan struct{})
	got := linktest.Recorder{Gate: func(linktest.Frame) { <-release }}
	endpoint, b := pair(t, tr, &linktest.Recorder{}, &got)
	a := flusher(t, endpoint)
	send(t, a, b.Self(), peerlink.User, number(0))
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	wantError(t, "Flush behind a blocked handler", a.Flush(short), context.DeadlineExceeded)
	close(release)
	got.UntilFrames(t, 1)

	closeCleanly(t, b)
	send(t, a, b.Self(), peerlink.User, number(1))
	long, cancel := context.WithTimeout(t.Context(), linktest.Patience)
	defer cancel()
	if err := a.Flush(long); err != nil {
		t.Errorf("Flush to a closed peer: %v", err)
	}
}
