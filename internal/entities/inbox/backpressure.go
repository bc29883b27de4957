package inbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/store"
)

// A message whose handler sends to a full inbox waits for room. The messages in that inbox have deadlines of their
// own, so the wait needs another only if inboxes wait for each other. To detect that, each waiting message stores
// the inbox that it waits for. Together these notes are a wait-for graph that every node can read.
const (
	noteWaitAfter   = time.Minute // a shorter wait costs no write
	maxBackpressure = time.Hour   // a shorter wait is never taken for a deadlock
	maxWaitChain    = 64          // inboxes that one search reads
)

// A recipient identifies an inbox.
type recipient struct{ typ, entity string }

// A fullInboxError is a store.ErrBacklog that names its inbox. It loses the name on its way to another node.
type fullInboxError struct {
	error
	inbox recipient
}

func (e fullInboxError) Unwrap() error { return e.error }

// refusalOf adds the recipient of a message to the error of a full inbox.
func refusalOf(m *store.Message, err error) error {
	if !errors.Is(err, store.ErrBacklog) {
		return err
	}
	return fullInboxError{err, recipient{m.Type, m.Entity}}
}

// fullInbox returns the inbox that has caused an error, or the zero value.
func fullInbox(err error) recipient {
	full, _ := errors.AsType[fullInboxError](err)
	return full.inbox
}

// mayAwaitRoom reports whether a delivery that has failed with store.ErrBacklog keeps waiting. If a deadlock can be
// neither found nor ruled out, it waits as long as in an outage.
func (q *Queue) mayAwaitRoom(d *Delivery, age time.Duration) bool {
	if age < maxBackpressure {
		return true
	}
	next, visited := fullInbox(d.err), map[recipient]bool{}
	for next != (recipient{}) && len(visited) < maxWaitChain {
		first := q.service.firstMessage(next)
		if first.ID == d.ID && next == (recipient{d.Type, d.Entity}) {
			return false
		}
		visited[next] = true
		next = noteOf(&first).awaits
		if next == (recipient{}) || visited[next] { // the members of another cycle end it themselves
			return true
		}
	}
	return age < q.limits.outage
}

// firstMessage returns the zero Message if an inbox has no immediate message, or cannot be read.
func (s *Service) firstMessage(of recipient) (first store.Message) {
	_ = s.request("look for a deadlock", func(ctx context.Context) error { // logged; the next attempt looks again
		page, _, err := s.Immediate(ctx, of.typ, of.entity)
		if len(page) > 0 {
			first = page[0]
		}
		return err
	})
	return first
}

// RefusalWaits reports the types that refused sends at the last scan, for all entities or for some. s may be nil.
func (s *Service) RefusalWaits() (all []troupe.Wait) {
	if s == nil {
		return nil
	}
	status := s.scanner.last()
	for _, typ := range sorting.Keys(status) {
		w := troupe.Wait{What: outage.WaitInbox, Act: "find out what delays the messages with /why?type=TYPE&id=ID; sends succeed again once there is room"}
		w.About.Type = typ
		switch st := status[typ]; {
		case st.immediate >= maxTypeBacklog:
			w.Why = fmt.Sprintf("durable sends to type %q are refused, because it has reached its limit of %d immediate messages", typ, maxTypeBacklog)
		case len(st.full) > 0 && s.Delivers(typ): // otherwise this node does not know the limit
			w.About.ID = slices.Min(slices.Collect(maps.Keys(st.full)))
			w.Why = fmt.Sprintf("durable sends to some entities of type %q are refused, because their backlog is full; one is %.80q", typ, w.About.ID)
		default:
			continue
		}
		all = append(all, w)
	}
	return all
}
