package inbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A message whose handler sends to a full inbox waits for room. The messages in that inbox have deadlines of their
// own, so the wait needs another only if inboxes wait for each other. To detect that, each waiting message stores
// the inbox that it waits for. Together these notes are a wait-for graph that every node can read.

// maxWaitChain is the most inboxes that one search for a deadlock reads.
const maxWaitChain = 64

// A fullInboxError is a store.ErrBacklog that names its inbox. It loses the name on its way to another node.
type fullInboxError struct {
	error
	inbox note.Recipient
}

func (e fullInboxError) Unwrap() error { return e.error }

// refusalOf adds the recipient of a message to the error of a full inbox.
func refusalOf(m *driver.Message, err error) error {
	if !errors.Is(err, store.ErrBacklog) {
		return err
	}
	return fullInboxError{err, note.Recipient{Type: m.Type, Entity: m.Entity}}
}

// fullInbox returns the inbox that has caused an error, or the zero value.
func fullInbox(err error) note.Recipient {
	full, _ := errors.AsType[fullInboxError](err)
	return full.inbox
}

// findDeadlock follows the wait-for graph from a delivery that has failed with store.ErrBacklog. The
// result is PossibleDeadlock if the error names no inbox, or the chain is too long.
func (q *Queue) findDeadlock(d *Delivery) inboxstate.Obstacle {
	next, visited := fullInbox(d.err), map[note.Recipient]bool{}
	for next != (note.Recipient{}) && len(visited) < maxWaitChain {
		first := q.service.firstMessage(next)
		if first.ID == d.ID && next == (note.Recipient{Type: d.Type, Entity: d.Entity}) {
			return inboxstate.Deadlock
		}
		visited[next] = true
		next = note.Decode(&first).Note().Awaits
		if next == (note.Recipient{}) || visited[next] { // the members of another cycle end it themselves
			return inboxstate.FullInbox
		}
	}
	return inboxstate.PossibleDeadlock
}

// firstMessage returns the zero Message if an inbox has no immediate message, or cannot be read.
func (s *Service) firstMessage(of note.Recipient) (first driver.Message) {
	_ = s.request("look for a deadlock", func(ctx context.Context) error { // logged; the next attempt looks again
		page, _, err := s.Immediate(ctx, of.Type, of.Entity)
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
