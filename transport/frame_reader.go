package transport

import (
	"errors"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/scheduler"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// A frameReader passes the frames of one connection to the handler. On a TCP connection of a data lane, it also
// runs the actors that those frames have woken, and writes their replies; see [scheduler.Helper]. One thread
// then serves a batch of requests. It implements [scheduler.Duties].
type frameReader struct {
	of     *inbound
	helper *scheduler.Helper      // nil if it only reads
	held   atomic.Pointer[writer] // of the same lane to the peer, during the latest shift; may be nil
	ended  chan struct{}

	// These belong to the goroutine that reads, which an actor that blocks causes to be replaced.
	scanner scanner
	err     error
}

// readAll returns when the connection has ended, even if an actor still runs on a former goroutine of its reader.
func (c *inbound) readAll() error {
	r := &frameReader{of: c, ended: make(chan struct{}), scanner: scanner{limit: c.e.cfg.MaxFrame}}
	actors, hasActors := c.e.handler.(peerlink.ActorHandler)
	if hasActors && c.key.lane != peerlink.Control && c.conn.LocalAddr().Network() == "tcp" {
		r.helper = actors.Scheduler().NewHelper(r)
		r.Replace()
	} else {
		r.read()
	}
	<-r.ended
	return r.err
}

func (r *frameReader) read() {
	c := r.of
	for r.err == nil && !c.ended.Load() { // looked at after each change of the deadline, see inbound.end
		if r.err = r.scanner.fill(c.conn); r.err != nil {
			break
		}
		if hasTurn := c.takeTurn(); !hasTurn {
			r.err = c.discard(&r.scanner)
			continue
		}
		helps := r.helper != nil && r.helper.Begin()
		r.deliver()
		if !helps {
			continue
		}
		if isReplaced := r.helper.Work(); isReplaced {
			return
		}
	}
	close(r.ended)
}

var errHandlerExited = errors.New("the handler has called runtime.Goexit")

// deliver gives the turn back. If the handler ends the goroutine, as t.Fatal in a codec does, the connection ends too.
func (r *frameReader) deliver() {
	hasReturned := false
	defer func() {
		<-r.of.line.turn
		if !hasReturned {
			r.err = errHandlerExited
			close(r.ended)
		}
	}()
	r.err = r.of.deliver(&r.scanner)
	hasReturned = true
}

func (r *frameReader) Hold() {
	var w *writer
	key := r.of.key
	if l := (*r.of.e.links.Load())[key.from]; l != nil && int(key.lane.Base()) < len(l.lanes) {
		w = l.lanes[key.lane.Base()].holdWriter()
	}
	r.held.Store(w)
}

func (r *frameReader) Flush() {
	if w := r.held.Load(); w != nil {
		w.writeOnce()
	}
}

func (r *frameReader) Release() {
	if w := r.held.Load(); w != nil {
		w.wake()
	}
}

func (r *frameReader) Replace() { go r.read() }
