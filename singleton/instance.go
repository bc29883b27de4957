package singleton

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/singleton/internal/owner"
)

// An instance is the actor while it is on this node.
type instance[M any] struct {
	cell   *actor.Cell[M] // nil while there is none
	inbox  queue          // what the one before has left, and what came from other nodes and is not in its mailbox yet
	ending bool           // it takes nothing new
	told   bool           // it was told to stop, or to work off what it has
	stopBy time.Time      // then it is stopped after the message in hand; zero when that was done

	curtailAt                 time.Time // from then on it skips its backlog
	inherited, inheritedBytes int       // the size of the backlog that it began with, which inbox has extra room for
}

// takes tells whether the instance takes messages. The lock is held.
func (s *shell[M]) takes() bool {
	return s.here.cell != nil && !s.here.told && !s.transfer.awaiting() && (s.keeper == nil || s.keeper.held())
}

// waits tells whether a message that was not taken may be later.
func waits(err error) bool { return errors.Is(err, actor.ErrFull) || errors.Is(err, actor.ErrStopped) }

// do carries out one action of the core.
func (s *shell[M]) do(a owner.Action) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a := a.(type) {
	case owner.Route:
		s.route = a.Term
		s.flush(time.Now())
	case owner.Hold:
		s.route = owner.Term{}
	case owner.Mark:
		err := s.port.Send(a.Term.Node, s.lane, owner.AppendTerm([]byte{frameMark}, a.Term))
		if err != nil && !remote.PeerGone(err) {
			s.drops.add(dropLane, slog.Any("to", a.Term.Node), slog.Any("error", err)) // it is asked for again
		}
	case owner.Start:
		s.start(a.Term)
	case owner.Drain:
		s.here.ending = true
		s.here.stopBefore(timing.Earliest(s.stopLimit, time.Now().Add(s.typ.StopWithin)))
		s.drain(a.Term)
	case owner.Kill:
		s.kill(a.Term)
	case owner.Acquire:
		s.keeper.want(a.Claim)
	case owner.Release:
		s.keeper.want(owner.Term{})
	}
}

// say sends a message of the core.
func (s *shell[M]) say(p owner.Packet) {
	if err := s.port.Send(p.To, peerlink.Control, owner.Append([]byte{frameControl}, p.Msg)); err != nil && !remote.PeerGone(err) {
		s.drops.add(dropLane, slog.Any("to", p.To), slog.Any("error", err)) // the core repeats what needs an answer
	}
}

// tell runs before the packets of the same step are sent, so a backlog is announced before a
// successor is allowed to start.
func (s *shell[M]) tell(e owner.Event) {
	logEvent(s.log, e)
	if ceased, ok := e.(owner.Ceased); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.queued() > s.buffer.len() {
			s.transfer.announce(ceased.Term)
		}
	}
}

// start starts the instance. It must not be known here before its end can be.
func (s *shell[M]) start(term owner.Term) {
	if s.over || s.keeper != nil && !s.keeper.held() { // the loss is about to be told
		s.control.posts.Add(owner.Ended{Term: term})
		return
	}
	cell, err := actor.NewCell(s.node, actor.CellConfig[M]{
		Name: s.typ.Name, Start: s.startInstance, Self: actor.NewRef[M](s, ""), Options: s.typ.Options,
		Ended: func(left []actor.Leftover[M], _ actor.StopReason, err error) { s.ended(term, left, err) },
	})
	if err != nil {
		s.log.Warn("the instance does not start", slog.Any("error", err))
		s.control.posts.Add(owner.Ended{Term: term})
		return
	}
	s.here.cell, s.here.ending, s.here.told, s.here.stopBy = cell, false, false, time.Time{}
	s.flush(time.Now())
}

// startInstance is the Start of the instance. A singleton exists for work that must not run twice, so it
// ends whenever another node may take over, even if Troupe sees none of that work.
func (s *shell[M]) startInstance(c *actor.Ctx[M]) (actor.Behavior[M], error) {
	actorhook.MarkOpen(c)
	if s.typ.Start == nil {
		return s.typ.StartLeased(c, s.keeper.lease.Held)
	}
	return s.typ.Start(c)
}

// drain has the instance end once it has all that was sent to it.
func (s *shell[M]) drain(term owner.Term) {
	h := &s.here
	switch {
	case h.cell == nil:
		s.control.posts.Add(owner.Ended{Term: term})
		h.ending = false
	case h.told || h.inbox.len() > 0 || s.transfer.awaiting():
	case !s.typ.stops():
		h.told = true
		h.cell.Drain()
	default:
		err := h.cell.Deliver(context.Background(), "", s.typ.Stop)
		h.told = !errors.Is(err, actor.ErrFull)
	}
}

// stopBefore sets the deadlines of a drain.
func (h *instance[M]) stopBefore(limit time.Time) {
	h.stopBy, h.curtailAt = limit, limit.Add(-time.Until(limit)/2)
}

func (h *instance[M]) busySince() time.Time {
	if _, since, busy := h.cell.Busy(); busy {
		return since
	}
	return time.Time{}
}

// curtail makes a draining instance leave its backlog to the successor when its time runs short.
func (s *shell[M]) curtail(now time.Time) {
	h := &s.here
	if h.stopBy.IsZero() || now.Before(h.curtailAt) || s.control.alone.Load() {
		return
	}
	switch {
	case h.told:
	case s.typ.stops():
		h.cell.Inject(s.typ.Stop, nil)
	default:
		h.cell.Drain()
	}
	h.told = true
	h.cell.Curtail(triage[M]{h.cell, &s.typ})
}

// unblock gives a draining instance that waits for a reply the asks of local entities and
// singletons, with all messages before them: its own ask may depend on one of them.
func (s *shell[M]) unblock() {
	h := &s.here
	if asking, _ := h.cell.Asking(); !asking || h.stopBy.IsZero() || s.transfer.awaiting() {
		return
	}
	inject := func(m M) error {
		if !h.cell.Inject(m, nil) {
			return actor.ErrStopped
		}
		return nil
	}
	count := s.buffer.len()
	for count > 0 && !s.buffer.items[count-1].managed {
		count--
	}
	if count == 0 {
		return
	}
	count += h.inbox.len() + s.back.len()
	for _, q := range s.queues() {
		for ; count > 0 && q.len() > 0; count-- {
			if s.deliverBy(q.items[0], inject) != nil {
				return // it stays queued for the successor
			}
			q.pop()
		}
	}
}

// triage selects what a curtailed instance still handles.
type triage[M any] struct {
	cell *actor.Cell[M]
	typ  *Type[M]
}

func (t triage[M]) Final(m M) bool { return t.typ.isStop(m) }

func (t triage[M]) Needed(m M) bool {
	if asking, _ := t.cell.Asking(); !asking {
		return false
	}
	managed, _ := actorhook.Track(m).Asker()
	return managed
}

// leave hands the instance over. A third of the time is kept for passing on its backlog.
func (s *shell[M]) leave(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		s.mu.Lock()
		s.stopLimit = deadline.Add(-time.Until(deadline) / 3)
		if s.here.stopBy.After(s.stopLimit) {
			s.here.stopBefore(s.stopLimit)
		}
		s.mu.Unlock()
	}
	return s.control.leave(ctx)
}

// close refuses new messages, which a node that is about to exit could lose, and passes on those
// that other components told during their handoff.
func (s *shell[M]) close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for ctx.Err() == nil && s.waiting() > 0 && !s.control.alone.Load() {
		time.Sleep(againAfter)
	}
	return nil // the rest is dropped and counted when the node ends
}

// kill ends the instance after the message in hand.
func (s *shell[M]) kill(term owner.Term) {
	if s.here.cell == nil {
		s.control.posts.Add(owner.Ended{Term: term})
		return
	}
	s.here.ending, s.here.told, s.here.stopBy = true, true, time.Time{}
	s.here.cell.Stop()
}

// leaseLost stops the instance without waiting for anybody.
func (s *shell[M]) leaseLost(err error) {
	s.log.Warn("lease lost", slog.Any("error", err))
	s.mu.Lock()
	if s.here.cell != nil {
		s.here.told = true
		s.here.cell.Stop()
	}
	s.mu.Unlock()
	s.control.posts.Add(owner.LeaseLost{})
}

// ended is called on the instance when it has ended. What it has not handled goes to
// its successor, before anything newer.
func (s *shell[M]) ended(term owner.Term, left []actor.Leftover[M], err error) {
	if err != nil {
		s.log.Warn("the instance failed", slog.Any("error", err))
	}
	s.mu.Lock()
	var older queue
	for _, l := range left {
		m := l.Message
		if s.here.told && s.typ.isStop(m) {
			continue // it was for this one
		}
		p, err := s.seal(m)
		if err != nil { // it was not told by way of the ref
			s.node.Home().System().Drop(actor.DeadLetter{To: s.Describe(""), Message: m, Reason: actor.Reason(DropUnsent)})
			continue
		}
		older.push(p)
	}
	s.here.inbox.prepend(&older)
	s.here = instance[M]{inbox: s.here.inbox}
	s.asks.ReportBusy(s.Describe(""), time.Time{})
	over := s.over
	if over {
		s.dropAll()
	}
	s.mu.Unlock()
	s.control.posts.Add(owner.Ended{Term: term})
	if over && s.keeper != nil {
		s.keeper.close()
	}
}

// housekeep does what is due by now, and tells when to look again.
func (s *shell[M]) housekeep(now time.Time) (again time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(now)
	stuck := s.flush(now)
	h := &s.here
	if h.ending && h.cell != nil {
		s.drain(owner.Term{})
		s.unblock()
		s.curtail(now)
		stuck = true // what a drain waits for is not signalled
		if timing.Due(h.stopBy, now) {
			s.log.Warn("Type.StopWithin exceeded; the instance stops after the current message")
			h.stopBy, h.told = time.Time{}, true
			h.cell.Stop()
		}
		again = h.stopBy
	}
	if h.cell != nil {
		s.asks.ReportBusy(s.Describe(""), h.busySince())
		again = timing.Earliest(again, now.Add(watchEvery))
	}
	if s.queued() > 0 || s.transfer.awaiting() || !s.transfer.sending.IsZero() {
		again = timing.Earliest(again, s.expireAt)
	}
	if stuck {
		again = timing.Earliest(again, now.Add(againAfter))
	}
	return again
}

// end stops everything at once when the node ends, by whatever way. The port stays
// open: a node that hears that it is not takes it that nothing runs here.
func (s *shell[M]) end() {
	s.control.stop()
	s.mu.Lock()
	s.over = true
	cell := s.here.cell
	s.dropAll()
	s.mu.Unlock()
	switch {
	case cell != nil:
		cell.Stop() // ended lets go of the lease
	case s.keeper != nil:
		s.keeper.close()
	}
}

// dropAll lets go of what waits when the node ends.
func (s *shell[M]) dropAll() {
	for _, q := range s.queues() {
		for q.len() > 0 {
			s.drop(q.pop(), DropEnded, ErrEnded)
		}
	}
}
