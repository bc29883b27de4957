package flow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/store/driver"
)

type send struct {
	item
	accepted chan uint64
	queued   chan struct{} // closed once it is stored
}

// A producerLoop owns a producer's state. Other goroutines use only its channels until it is done.
type producerLoop struct {
	end     *endpoint
	sends   chan *send
	calls   chan func()
	flushed chan struct{} // can be received from while nothing is outstanding
	err     error

	dispatcher          dispatcher
	limit, count, bytes int // of unacknowledged messages
	last, acknowledged  uint64
	signal              func(context.Context) error
	signalled           bool

	queue    *queue     // nil unless durable
	open     window.Set // stored and unacknowledged
	pruned   uint64     // all messages up to here are acknowledged
	unsaved  []*send
	saving   int // how many of them the commit in flight has
	inFlight bool
	dirty    bool // open has changed since the last commit began
	saved    chan error
}

func (l *producerLoop) restore(ctx context.Context, n *troupe.Node) (err error) {
	if l.queue, l.dispatcher.waiting, err = openQueue(ctx, n, l.end.stream); err != nil {
		return err
	}
	l.last, l.pruned = l.queue.head, l.queue.head
	for _, it := range l.dispatcher.waiting {
		l.open.Add(it.seq)
		l.count, l.bytes, l.pruned = l.count+1, l.bytes+len(it.data), min(l.pruned, it.seq-1)
	}
	return nil
}

func (l *producerLoop) call(f func()) (running bool) {
	select {
	case l.calls <- f:
		return true
	case <-l.end.done:
		return false
	}
}

func (l *producerLoop) stats() Stats {
	return Stats{len(l.dispatcher.sessions), l.count, l.acknowledged, l.dispatcher.redelivered}
}

func (l *producerLoop) run(ctx context.Context) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	l.end.broadcast(frame{Kind: kindAnnounce})
	var err error
	for err == nil {
		l.save(ctx)
		l.end.send(l.dispatcher.dispatch()...)
		if l.signal != nil && !l.signalled && l.hasRoom() && l.dispatcher.demand() > len(l.unsaved) {
			l.signalled = l.signal(ctx) == nil
		}
		err = l.step(ctx, ticker.C)
	}
	if l.inFlight {
		err = cmp.Or(<-l.saved, err)
	}
	l.err = fmt.Errorf("%w: %w", ErrClosed, err)
	if ctx.Err() == nil || l.queue == nil && l.count > 0 {
		l.end.port.node.Log().WarnContext(ctx, "flow producer stopped",
			slog.String("stream", l.end.stream), slog.Int("unacknowledged", l.count), slog.Any("error", err))
	}
}

func (l *producerLoop) hasRoom() bool {
	return l.count < l.limit && l.bytes < maxBytes && (l.queue == nil || l.last-l.pruned < maxSpan)
}

func (l *producerLoop) step(ctx context.Context, tick <-chan time.Time) error {
	sends, flushed := l.sends, l.flushed
	if !l.hasRoom() {
		sends = nil
	}
	if l.count > 0 || l.inFlight {
		flushed = nil
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case flushed <- struct{}{}:
	case f := <-l.calls:
		f()
	case now := <-tick:
		l.end.send(l.dispatcher.tick(now)...)
		l.end.oldest.Store(l.dispatcher.oldestRemote(l.end.stream, l.end.port.node.ID()))
	case s := <-sends:
		l.last++
		s.seq, l.count, l.bytes, l.signalled = l.last, l.count+1, l.bytes+len(s.data), false
		if l.unsaved = append(l.unsaved, s); l.queue == nil {
			l.release(1)
		}
		s.accepted <- s.seq
	case p := <-l.end.inbox:
		for _, it := range l.dispatcher.receive(p, time.Now()) {
			l.count, l.bytes, l.acknowledged = l.count-1, l.bytes-len(it.data), l.acknowledged+1
			l.dirty = l.open.Remove(it.seq)
		}
	case err := <-l.saved:
		if l.inFlight = false; err != nil {
			return err
		}
		l.release(l.saving)
	}
	return nil
}

// release makes the first n unsaved messages available to consumers.
func (l *producerLoop) release(n int) {
	for _, s := range l.unsaved[:n] {
		l.dispatcher.waiting = append(l.dispatcher.waiting, s.item)
		close(s.queued)
	}
	l.unsaved = slices.Delete(l.unsaved, 0, n)
}

// save starts one commit for the sends and acknowledgements that arrived during the last.
func (l *producerLoop) save(ctx context.Context) {
	if l.inFlight || !l.dirty && len(l.unsaved) == 0 {
		return
	}
	var items []item
	for size := 0; len(items) < min(len(l.unsaved), driver.MaxPage) && size < driver.PageBytes; {
		it := l.unsaved[len(items)].item
		items, size = append(items, it), size+len(it.data)
		l.open.Add(it.seq)
	}
	acked := l.open.Without(window.Range{Lo: 1, Hi: l.queue.head})
	l.saving, l.inFlight, l.dirty, l.pruned = len(items), true, false, prefix(acked)
	go func() { l.saved <- l.queue.commit(ctx, items, acked) }()
}
