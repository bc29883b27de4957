package inbox

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A trial finds a message that kills its process, among those of one entity.
//
// A page that has outlived two crashes is delivered one message at a time, and each start is stored
// first. A message with an unfinished start runs while no other late message does, and becomes a
// dead letter if those runs do not finish either. Other messages cause no writes.
type trial struct {
	opened   bool
	suspects []int64 // IDs
	survived int64   // the ID of a message whose start may still be stored, although its delivery here has ended
}

// maxIsolatedCrashes is how often a message may crash a node on its own, if Attempts allows.
const maxIsolatedCrashes = 2

// next returns the message of a page that must be delivered alone, or nil.
func (t *trial) next(page []store.Message, suspectBefore int64) *store.Message {
	if slices.ContainsFunc(page, func(m store.Message) bool {
		return !t.opened && dueSince(&m) < suspectBefore || len(t.suspects) == 0 && noteOf(&m).starts > 0
	}) {
		t.opened = true
		for _, m := range page {
			t.suspects = append(t.suspects, m.ID)
		}
	}
	if at := slices.IndexFunc(page, func(m store.Message) bool { return slices.Contains(t.suspects, m.ID) }); at >= 0 {
		return &page[at]
	}
	t.suspects = nil
	return nil
}

// runLate delivers a page that has late messages.
func (r *round) runLate(page store.MessagePage) outcome {
	s := r.queue.service
	suspect := r.trial.next(page.Messages, s.crashes.enter(r.queue.ring.Type))
	defer s.crashes.leave()
	if suspect == nil {
		defer s.isolation.enter(false)()
		return r.handle(page, false)
	}
	m, n, self := *suspect, noteOf(suspect), uint64(s.node.ID().UID)
	if n.node == self { // this node is alive, so its last delivery ended
		n.starts--
	}
	if n.starts > min(max(r.queue.limits.Attempts-1, 1), maxIsolatedCrashes) {
		m.Attempts += n.starts
		o, _ := s.bury(context.Background(), m, Unresolved, fmt.Sprintf("the process crashed during each of the last %d deliveries of this message", n.starts), 0)
		return o
	}
	defer s.isolation.enter(n.starts > 0)()
	unmarked := m
	unmarked.Error = note{scheduled: n.scheduled, earlier: n.earlier, spared: n.spared, awaits: n.awaits, results: n.results, text: n.text}.String()
	n.starts, n.node = n.starts+1, self
	m.Error = n.String()
	if err := s.recordFailure(m, false, 0); err != nil {
		r.trial.survived = m.ID
		return outcome{due: 1, stalled: true, problem: err}
	}
	o := r.handle(store.MessagePage{Messages: []store.Message{m}, Next: 1}, true)
	if o.undelivered {
		_ = s.recordFailure(unmarked, false, 0) // logged; clearStarts tries again
	}
	if o.stalled {
		r.trial.survived = m.ID
	}
	return o
}

// clearStarts records that this node has survived a delivery. The entity may have moved during an outage
// of the store, and its next host would take the stored start for a crash.
func (r *round) clearStarts() error {
	if r.trial.survived == 0 {
		return nil
	}
	s := r.queue.service
	err := s.writeFailure("record the end of a delivery", func(ctx context.Context) error {
		pages, err := s.db.Receive(ctx, r.queue.ring, []string{r.entity}, now()) // another host may have changed the note
		if err != nil {
			return err
		}
		for _, m := range pages[0].Messages {
			if n := noteOf(&m); m.ID == r.trial.survived && n.starts > 0 {
				n.starts, n.node = 0, 0
				m.Error = n.String()
				return s.db.RecordFailure(ctx, s.cluster, m, false, 0)
			}
		}
		return nil
	})
	if err == nil {
		r.trial.survived = 0
	}
	return err
}

// An isolation lets late rounds run together or alone, in the order of their arrival.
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
