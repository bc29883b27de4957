package actor

import (
	"errors"
	"time"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
)

// An inspector is a Cell with the methods of [extension.Cell], which documents them and says who may call
// each. They are for Troupe's other packages, and would be public API on the Cell itself.
type inspector[M any] Cell[M]

func (in *inspector[M]) Waited() (_ time.Duration, ok bool) {
	return in.waitedAt(time.Time{})
}

func (in *inspector[M]) WaitedForTurn() (_ time.Duration, ok bool) {
	return in.waitedAt(cell.Runner{Core: &in.core}.FetchTime())
}

func (in *inspector[M]) waitedAt(now time.Time) (_ time.Duration, ok bool) {
	if in.current == nil {
		return 0, false
	}
	return (*Cell[M])(in).messageType().track(&in.current.m).WaitedAt(now)
}

func (in *inspector[M]) Current() extension.Message {
	s := in.current
	if s == nil {
		return extension.Message{}
	}
	m := describeMessage(s.m, s.receipt)
	recorded := in.owner != nil && s.self() == nil // otherwise the cell has not looked at the ask
	m.Begun = !recorded || in.owner.monitor.Has(askstate.FlagBegunBefore)
	return m
}

func (in *inspector[M]) Queued(yield func(extension.Message) bool) { in.visit(in.taken, yield) }

func (in *inspector[M]) Mailbox(yield func(extension.Message) bool) { in.visit(nil, yield) }

// visit yields the messages of taken, which may be nil, and then those of the mailbox, without abandoned asks.
func (in *inspector[M]) visit(taken *chunk[M], yield func(extension.Message) bool) {
	in.core.Mu.Lock()
	defer in.core.Mu.Unlock()
	for _, k := range [...]*chunk[M]{taken, in.mailbox.first} {
		for ; k != nil; k = k.next {
			for i := k.r; i < k.w; i++ {
				if track(k.slots[i].m).Skippable() {
					continue
				}
				more := yield(describeMessage(k.slots[i].m, k.slots[i].receipt))
				if !more {
					return
				}
			}
		}
	}
}

func (in *inspector[M]) Peek(accepts func(any) bool) (_ extension.Message, found bool) {
	in.core.Mu.Lock()
	defer in.core.Mu.Unlock()
	for _, k := range [...]*chunk[M]{in.taken, in.mailbox.first} {
		for ; k != nil; k = k.next {
			for i := k.r; i < k.w; i++ {
				if accepts == nil || accepts(k.slots[i].m) {
					return extension.Message{Value: k.slots[i].m, Receipt: k.slots[i].receipt}, true
				}
			}
		}
	}
	return extension.Message{}, false
}

func (in *inspector[M]) Withdraw() {
	for r := (*runner[M])(in); ; {
		first, queued := in.Peek(nil)
		if !queued || !track(first.Value).Skippable() {
			in.core.End(cell.Passivated)
			return
		}
		if r.needsFetch() {
			r.fetch(false)
		}
		if s := r.claim(nil); s != nil { // otherwise it has just been evicted
			r.skips(s, new(askstate.Tracker))
		}
	}
}

func (in *inspector[M]) PassivateIf(allow func() bool) bool {
	return in.core.PassivateIf(func() bool {
		return (*Cell[M])(in).isEmptyLocked() && (in.extras == nil || in.extras.awaited.newest == nil) && allow()
	})
}

func (in *inspector[M]) Borrow(probe any) {
	core := &in.core
	if isRunner := core.BorrowIf((*Cell[M])(in).isEmptyLocked); !isRunner {
		return
	}
	borrowed := false
	if !(cell.Pause{Core: core}).Holds() {
		core.Monitor.Touch(core.Runtime())
		refusal := in.behavior(in.ctx, probe.(M))
		borrowed = refusal == nil
	}
	if !borrowed {
		in.GiveBack(nil)
	}
}

func (in *inspector[M]) GiveBack(failure error) {
	if failure != nil {
		(*Cell[M])(in).needExtras().failure = failure
		(*runner[M])(in).fail()
	}
	r := cell.Runner{Core: &in.core}
	r.SetCurrent(nil)
	in.core.Enqueue(r.Release())
}

func (in *inspector[M]) Evict() (left []extension.Message, isEnding bool) {
	c := (*Cell[M])(in)
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	if c.core.Phase() >= cell.Ended {
		return nil, true
	}
	cell.Intake{Core: &c.core}.CloseLocked()
	for _, s := range c.takeQueuedLocked() {
		if s.self() == nil {
			left = append(left, extension.Message{Value: s.m, Receipt: s.receipt})
		} else { // The actor's own messages end with it.
			c.mailbox.push(&c.messageType().chunks, s.m, s.receipt)
		}
	}
	return left, false
}

func (in *inspector[M]) AwaitResume() (running bool) { return awaitResume(&in.ctx.base) }

// awaitResume blocks while an incarnation is paused, and reports whether it may go on.
func awaitResume(in *cell.Incarnation) (running bool) {
	if pause := (cell.Pause{Core: in.Core}); pause.Holds() {
		resumed := make(chan struct{})
		go func() { // The gates do not notice a stop.
			if passed := pause.Pass(); passed {
				close(resumed)
			}
		}()
		select {
		case <-resumed:
		case <-in.Done(): // This follows if a gate never opens.
		}
	}
	return !in.Core.IsStopping()
}

func (in *inspector[M]) Region() extension.Region {
	region, _ := (*Cell[M])(in).self().door.(extension.Region)
	return region
}

func describeMessage(value any, receipt extension.Receipt) extension.Message {
	m, t := extension.Message{Value: value, Receipt: receipt}, track(value)
	if !t.IsZero() {
		m.Ask, m.Begun = refusableAsk{t}, t.Started()
		m.Deadline, m.Limit = t.TimeLimit()
		m.Nested, _ = t.Asker()
	}
	return m
}

// A refusableAsk implements [extension.Ask].
type refusableAsk struct{ askstate.Tracker }

func (r refusableAsk) Refuse(err error) {
	r.Abandon()
	r.Drop(withFate(err, NotHandled))
}

// afterRequeue corrects the error of an ask that an entity has begun and requeued. If its shard has moved since, the new
// owner cannot know that, so its refusal does not prove that the ask had no effect.
func afterRequeue(err error) error {
	if errors.Is(err, Error(extension.Overloaded)) {
		return ErrNoReply
	}
	return err
}
