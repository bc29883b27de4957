package inbox

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// This file does the I/O of the search for a poison message, which is one that crashes its process.
// [inboxstate.History.PlanLate] decides, from the evidence that the [crashLog] keeps.

// runLate delivers a page with messages that a lost node may have been delivering.
func (r *round) runLate(page inboxstate.Page) inboxstate.Outcome {
	q, s := r.queue, r.queue.service
	suspectBefore := s.crashes.enter(q.ring.Type)
	defer s.crashes.leave()
	plan := r.history.PlanLate(page.Messages, suspectBefore, uint64(s.node.ID().UID), q.limits)
	if plan.Step == inboxstate.GiveUpSuspect {
		return afterDeadLetter(s.giveUp(context.Background(), plan.Suspect, Unresolved, plan.Cause, 0))
	}
	leave := s.isolation.enter(plan.Step == inboxstate.DeliverExclusively)
	defer leave()
	if plan.Step == inboxstate.DeliverPage {
		return r.handle(page)
	}
	o := r.handleSuspect(plan.Suspect)
	r.history.Survived(plan.Suspect.ID, o)
	return o
}

// handleSuspect stores a message's note, which has the start of this delivery, and then delivers it.
// If the process ends in between, that start is what the next host finds.
func (r *round) handleSuspect(m note.Decoded) inboxstate.Outcome {
	s := r.queue.service
	if err := s.recordFailure(*m.Message, false, 0); err != nil {
		return stalled(err)
	}
	d := &Delivery{Decoded: m, round: r, startStored: true}
	o := r.conclude(r.deliver([]*Delivery{d}), inboxstate.AtOnce)
	if d.state != settled && d.state != failed { // nothing has replaced the note
		restored, _ := inboxstate.WithoutStarts(m)
		_ = s.recordFailure(*restored.Message, false, 0) // logged; removeStaleStart tries again
	}
	return o
}

// removeStaleStart records that this node has survived a delivery, if an earlier round could not.
func (r *round) removeStaleStart() error {
	s, id := r.queue.service, r.history.StaleStart()
	if id == 0 {
		return nil
	}
	err := s.writeFailure("record the end of a delivery", func(ctx context.Context) error {
		page, err := receive(ctx, s.db, r.queue.ring, r.entity, now()) // another host may have changed the note
		at := slices.IndexFunc(page.Messages, func(m driver.Message) bool { return m.ID == id })
		if at < 0 {
			return err
		}
		m, changed := inboxstate.WithoutStarts(note.Decode(&page.Messages[at]))
		if !changed {
			return nil
		}
		return s.db.RecordFailure(ctx, s.cluster, *m.Message, false, 0)
	})
	if err == nil {
		r.history.StartRemoved()
	}
	return err
}

// An isolation is a fair readers-writer lock for a node's rounds with late messages. Most share it.
// A suspect holds it alone, so that a crash is not counted against the messages of other entities.
type isolation struct {
	turn   chan struct{} // of capacity 1
	shared sync.WaitGroup
}

// enter waits for a round's turn. So that a stuck handler cannot keep it, the turn ends by itself
// once the handler's deadline has passed.
func (s *isolation) enter(alone bool) (leave func()) {
	s.turn <- struct{}{}
	end := s.shared.Done
	if alone {
		s.shared.Wait()
		end = func() { <-s.turn }
	} else {
		s.shared.Add(1)
		<-s.turn
	}
	end = sync.OnceFunc(end)
	timer := time.AfterFunc(defaultTimeout, end)
	return func() {
		timer.Stop()
		end()
	}
}
