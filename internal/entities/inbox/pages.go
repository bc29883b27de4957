package inbox

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/headroom"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/store/driver"
)

// Under a stream of sends, reads keep a distance, so that each read and each commit that follows
// serves several messages of an entity.
const (
	lingerFrom = 8 // entities with several messages in one read
	linger     = 10 * time.Millisecond
)

var errMemory = errors.New("too many bytes of messages are in mailboxes")

// A pageReader reads the inboxes of one type. The reads of concurrent rounds share a request. It also
// bounds the memory of the messages that rounds hold: at the limit, reads fail and their rounds stall.
type pageReader struct {
	queue   *Queue
	batches batch.Queue[*pageRead]
	weight  atomic.Int64 // of a read in its batch; see weightOf
	held    atomic.Int64 // bytes of the messages in use
	maxHeld int64

	mu    sync.Mutex
	pause time.Time // the next request waits until then; see linger
}

// A pageRead is one inbox's part in a request.
type pageRead struct {
	entity string
	asked  bool // a caller waits for it
	page   driver.MessagePage
	bytes  int64
	err    error
}

func (p *pageReader) init(q *Queue) {
	heap, _ := headroom.Heap()
	p.queue, p.maxHeld = q, heap.ForMessages()
	p.batches.Run, p.batches.Overlap = p.receive, batch.OverlapFor(q.service.db)
}

// read returns an inbox's first page, from a request that starts after the call. The caller must
// release its bytes.
func (p *pageReader) read(entity string, asked bool) *pageRead {
	r := &pageRead{entity: entity, asked: asked}
	<-p.batches.Add(r, int(p.weight.Load())).Done()
	return r
}

func (p *pageReader) hasRoom() bool { return p.held.Load() < p.maxHeld }

func (p *pageReader) reserve(bytes int64) { p.held.Add(bytes) }

func (p *pageReader) release(bytes int64) { p.held.Add(-bytes) }

// receive makes the request for a batch of reads.
func (p *pageReader) receive(reads []*pageRead) {
	p.mu.Lock()
	pause := p.pause
	p.mu.Unlock()
	time.Sleep(time.Until(pause))
	entities := make([]string, len(reads))
	for i, r := range reads {
		entities[i] = r.entity
	}
	var pages []driver.MessagePage
	s, err := p.queue.service, errMemory
	if p.hasRoom() {
		err = s.request("receive", func(ctx context.Context) (err error) {
			pages, err = s.db.Receive(ctx, p.queue.ring, entities, now())
			return err
		})
	}
	for i, r := range reads {
		r.err = err
		if err != nil {
			continue
		}
		r.page = pages[i]
		s.delivered.addPage(&r.page)
		for j := range r.page.Messages {
			r.bytes += int64(Size(&r.page.Messages[j]))
		}
		p.reserve(r.bytes)
	}
	if weight := weightOf(reads); weight > 0 {
		p.weight.Store(weight)
	}
	if err == nil && streaming(pages) && !slices.ContainsFunc(reads, func(r *pageRead) bool { return r.asked }) {
		p.mu.Lock()
		p.pause = time.Now().Add(linger)
		p.mu.Unlock()
	}
}

// weightOf returns what the next reads should count for in their batch, or 0 if these have found nothing. One call returns
// at most driver.PageBytes. A larger batch would make the store pass over most of its inboxes again and again.
func weightOf(reads []*pageRead) int64 {
	var bytes, found int64
	for _, r := range reads {
		bytes += r.bytes
		found += min(r.bytes, 1)
	}
	return bytes / max(found, 1) * int64(batch.MaxBytes/driver.PageBytes)
}

// streaming reports whether a read found senders that do not wait for their messages to be handled,
// and no ask and no long backlog.
func streaming(pages []driver.MessagePage) bool {
	busy := 0
	for _, p := range pages {
		if p.Next == inboxstate.AtOnce || slices.ContainsFunc(p.Messages, func(m driver.Message) bool { return m.ReplyTo != "" }) {
			return false
		}
		if len(p.Messages) > 1 && p.Messages[1].Due == 0 {
			busy++
		}
	}
	return busy >= lingerFrom
}
