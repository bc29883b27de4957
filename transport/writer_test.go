package transport

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

func TestAFlushCoversTheProducersThatWaitWhileAReaderHoldsTheWriter(t *testing.T) {
	near, far := net.Pipe()
	defer hangUp(near)
	go func() { _, _ = io.Copy(io.Discard, far) }()
	e := &endpoint{hard: t.Context(), cfg: Config{Lanes: 1, Queue: 1 << 20, MaxFrame: 1 << 20, WriteTimeout: time.Minute}}
	w := newWriter(newSession(newLink(e, member.ID{UID: 1}, nil)), peerlink.User, newBoundedConn(near, time.Minute))
	q := w.queue
	q.connect()
	q.producers.waiting = append(q.producers.waiting, func() { q.push(0, []byte("reply")) })
	q.beginFlush(time.Time{})

	w.writeOnce()
	if err := w.run(); err != nil {
		t.Fatal(err)
	}
	if left := q.bytes(); left > 0 || q.made != 1 {
		t.Errorf("the flush ends with %d bytes unwritten of %d segments; want 0 of 1", left, q.made)
	}
}
