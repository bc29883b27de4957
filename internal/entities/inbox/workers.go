package inbox

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/basics/stack"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
)

// A workerPool runs the rounds of a dispatcher, whose mutex guards it. [overload.Workers] decides on its size.
type workerPool struct {
	dispatcher *dispatcher
	meter      *observe.Admission
	size       overload.Workers
	running    int
	ready      []*activeInbox // waiting for a worker
	ticking    bool
}

// add runs an inbox's round now or later. A round whose caller waits need not fit the pool. Nor need a retry, since
// handlers that hang would otherwise take the workers of all other entities.
func (p *workerPool) add(in *activeInbox) {
	urgent := len(in.round.asks) > 0 || in.machine.State() == inboxstate.Retrying
	if p.running < p.limit() && len(p.ready) == 0 || urgent && p.running < maxWorkers {
		p.start(in)
		return
	}
	p.ready = append(p.ready, in)
	if !p.ticking {
		p.ticking, p.size = true, overload.Workers{}
		time.AfterFunc(overload.TickEvery, p.tick)
	}
}

func (p *workerPool) limit() int { return min(p.size.Limit()+p.dispatcher.retries, maxWorkers) }

// wanted reports whether more workers could help.
func (p *workerPool) wanted() bool { return len(p.ready) > 0 && p.meter.WaitingStored.Load() == 0 }

func (p *workerPool) start(in *activeInbox) {
	p.running++
	go func() {
		stack.Grow()
		for in != nil {
			began := time.Now()
			o := in.round.run()
			in = p.dispatcher.finish(in, o, time.Since(began))
		}
	}()
}

// next follows a round, and returns its worker's next inbox or nil.
func (p *workerPool) next(took time.Duration) (in *activeInbox) {
	p.size.Ended(took, p.wanted())
	if len(p.ready) == 0 || p.running > p.limit() {
		p.running--
		return nil
	}
	in, p.ready = p.ready[0], p.ready[1:]
	p.fill()
	return in
}

func (p *workerPool) fill() {
	for ; len(p.ready) > 0 && p.running < p.limit(); p.ready = p.ready[1:] {
		p.start(p.ready[0])
	}
}

// tick runs until the burst is over.
func (p *workerPool) tick() {
	p.dispatcher.mu.Lock()
	defer p.dispatcher.mu.Unlock()
	p.size.Tick(p.wanted())
	p.fill()
	p.ticking = len(p.ready) > 0 || p.running-p.dispatcher.retries >= overload.MinWorkers/2
	if p.ticking {
		time.AfterFunc(overload.TickEvery, p.tick)
	} else {
		p.size = overload.Workers{}
	}
}
