package inbox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// ErrWithdrawn is the error of a message that its sender has taken back. Its dead letter has that text.
const ErrWithdrawn = actor.Error("no member can handle it, and its sender has withdrawn it")

// Declared reports whether this node, or a member that answers within a second, has the type and its
// method.
func (s *Service) Declared(ctx context.Context, typ, name string) bool {
	if q := s.queue(typ); q != nil && q.host.Declares(name) {
		return true
	}
	return s.peers.await(ctx, method{typ, name})
}

// Immediate returns the first page of an entity's messages that have no due time, and whether more
// may follow.
func (s *Service) Immediate(ctx context.Context, typ, entity string) (_ []driver.Message, more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	page, err := receive(ctx, s.db, driver.TypeID{Cluster: s.cluster, Type: typ}, entity, 1)
	return page.Messages, page.Next == inboxstate.AtOnce, err
}

// Withdraw makes dead letters of an entity's immediate messages that match, unless they are handled
// first. A request among them is then answered with [ErrDeadLetter] and [ErrWithdrawn].
func (s *Service) Withdraw(ctx context.Context, typ, entity string, match func(*driver.Message) bool) error {
	page, more, err := s.Immediate(ctx, typ, entity)
	for err == nil && len(page) > 0 {
		for _, m := range page {
			if m.Type != typ || m.Entity != entity || !match(&m) {
				continue
			}
			m.Error = note.Note{Text: ErrWithdrawn.Error()}.String()
			err := s.recordFailure(m, true, 0)
			s.scanner.letters.Invalidate()
			if err != nil {
				return err
			}
		}
		if !more {
			return nil
		}
		page, err = s.immediateAfter(page[len(page)-1].Position)
	}
	return err
}

// immediateAfter returns a page of all entities' immediate messages.
func (s *Service) immediateAfter(after driver.Position) (page []driver.Message, err error) {
	err = s.request("list messages", func(ctx context.Context) (err error) {
		page, err = s.db.Messages(ctx, s.cluster, after, driver.MaxPage)
		return err
	})
	return slices.DeleteFunc(page, func(m driver.Message) bool { return m.Due != 0 }), err
}

// AwaitDelivery waits until an entity has handled the messages that were committed before the call, ctx
// ends or the node stops.
func (s *Service) AwaitDelivery(ctx context.Context, typ, id string) (stopped bool, _ error) {
	asked, lastID, truncated := time.Now().UnixMicro(), int64(0), false
	for delay := time.Millisecond; ; delay = timing.Double(delay, 100*time.Millisecond) {
		waiting, more, err := s.Immediate(ctx, typ, id)
		switch {
		case err != nil:
		case len(waiting) == 0:
			return false, nil
		case lastID == 0:
			lastID, truncated = waiting[len(waiting)-1].ID, more
		case waiting[0].ID > lastID && (!truncated || waiting[0].Sent > asked):
			return false, nil
		}
		if ended := wake.SleepUnless(ctx, s.node.Done(), delay); ended {
			return true, nil
		}
		if ctx.Err() != nil {
			return false, errors.Join(ctx.Err(), err)
		}
	}
}
