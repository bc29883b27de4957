package engine

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	chainLinger   = 2 * time.Millisecond // for further parts, unless the branch ends first
	maxChainBytes = 1 << 20
)

var errChainBroken = errors.New("the commit of an earlier transaction has failed")

// A chain commits the executions that were handed to one entity, in their order; see ADR 63. Those that wait share a commit, in
// which the entity has one write. After a commit that has not certainly succeeded, the rest are aborted without being sent.
type chain struct {
	stream        *stream // which the entity leaves unchanged until a flush has returned
	length, bytes int     // only the entity uses these
	broken        atomic.Bool

	mu      sync.Mutex
	waiting []*part
	unpin   func() // set while parts wait

	sending chan struct{} // a semaphore
	links   []link        // sending guards it
}

// A link is one commit of a chain.
type link struct {
	parts   []*part
	write   store.Write // the entity's own
	outcome Outcome
}

func (c *chain) add(p *part) (hasRoom bool) {
	c.length++
	c.bytes += WriteSize(&p.write)
	for i := range p.others {
		c.bytes += WriteSize(&p.others[i])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 {
		c.unpin = c.stream.commits.pin(c.stream.entity)
		time.AfterFunc(chainLinger, func() { _ = c.flush() }) // each part gets its outcome
	}
	c.waiting = append(c.waiting, p)
	return c.bytes < maxChainBytes && !c.broken.Load()
}

// flush returns nil once all parts so far are durable.
func (c *chain) flush() error {
	c.sending <- struct{}{}
	defer func() { <-c.sending }()
	c.mu.Lock()
	parts, unpin := c.waiting, c.unpin
	c.waiting = nil
	c.mu.Unlock()
	if len(parts) > 0 {
		c.links = append(c.links, c.commit(parts))
		unpin()
	}
	if c.broken.Load() {
		return errChainBroken
	}
	return nil
}

// close returns all commits, once they have ended.
func (c *chain) close() []link {
	_ = c.flush() // the links have the outcomes
	return c.links
}

func (c *chain) commit(parts []*part) link {
	l := link{parts, store.Write{After: parts[0].write.After}, Outcome{Verdict: Aborted}}
	writes := make([]store.Write, 1, 1+len(parts))
	for _, p := range parts {
		MergeWrite(&l.write, p.write)
		writes = append(writes, p.others...)
	}
	writes[0] = Marked(c.stream.forTransaction(l.write), writes[1].Transaction, true)
	var err error
	if !c.broken.Load() {
		l.outcome, err = c.stream.sendAll(writes, nil)
	}
	c.broken.Store(l.outcome.Verdict != Committed)
	refusals, _ := errors.AsType[store.Refusals](err)
	first := 1
	for _, p := range parts {
		outcome := l.outcome
		outcome.Execution = p.others[0].Transaction
		p.done(outcome, toBlame(refusals, first, len(p.others)))
		first += len(p.others)
	}
	if toBlame(refusals, 0, 1) != nil {
		l.outcome.Verdict = Refused
	}
	return l
}

// toBlame returns those of n writes, counted from first, whose entities may have a wrong state in memory.
func toBlame(refusals store.Refusals, first, n int) (places []int) {
	for i := range n {
		if err := refusals[first+i]; err != nil && !errors.Is(err, store.ErrAborted) {
			places = append(places, i)
		}
	}
	return places
}
