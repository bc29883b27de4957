package inbox

import (
	"context"
	"fmt"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/store/driver"
)

// A cancellation tells a node that a reminder was deleted outside its entity's commits. Released
// nodes do not answer it.
type cancellation struct{ Reminder, ReplyTo string }

// AnnounceCancellation keeps an entity's owner from starting a deleted reminder that it has already
// read. If the owner does not answer in time, the reminder may start, but the store refuses its
// commit. s may be nil.
func (s *Service) AnnounceCancellation(ctx context.Context, typ, entity, name string) {
	if s == nil {
		return
	}
	s.announced.Add(1)
	s.cancelled(typ, entity, name)
	if s.link.node == nil || s.link.start() != nil {
		return
	}
	var answers []chan []byte
	for _, node := range s.remoteOwners(typ, entity) {
		address, answer := s.link.expect()
		defer s.link.forget(address)
		s.link.send(node, frame{Type: typ, Entity: []byte(entity), Cancelled: &cancellation{name, address}})
		answers = append(answers, answer)
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	for _, answer := range answers {
		select {
		case <-answer:
		case <-ctx.Done():
		}
	}
}

// remoteOwners returns the other nodes that may own an entity.
func (s *Service) remoteOwners(typ, entity string) []troupe.ID {
	var owner troupe.ID
	if q := s.queue(typ); q != nil {
		owner, _ = q.host.Locate(entity) // an invalid ID has no owner
	}
	view := s.link.node.View()
	return member.SelectIDs(view.Members, func(m member.Member) bool {
		return m.ID != view.Self && (owner.IsZero() || m.ID == owner)
	})
}

func (s *Service) cancelled(typ, entity string, names ...string) {
	if q := s.queue(typ); q != nil && len(names) > 0 {
		q.dispatcher.cancel(entity, names)
	}
}

func (r *round) cancel(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancelled == nil {
		r.cancelled = map[string]bool{}
	}
	for _, name := range names {
		r.cancelled[name] = true
	}
}

func (r *round) cancelledLocked(name string) bool {
	return r.cancelled[name] || r.cancelled[driver.AllReminders]
}

// Reminder returns an entity's stored reminder of that name, or the zero Message.
func (s *Service) Reminder(ctx context.Context, typ, entity, name string) (driver.Message, error) {
	page, err := s.listReminders(ctx, typ, entity, name, 1)
	if len(page) == 0 || page[0].Reminder != name || page[0].Due == parked {
		return driver.Message{}, err
	}
	return page[0], nil
}

func (s *Service) listReminders(ctx context.Context, typ, entity, from string, limit int) ([]driver.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	page, err := s.db.Reminders(ctx, driver.TypeID{Cluster: s.cluster, Type: typ}, entity, from, limit)
	if driver.Refused(err) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w%.0w", err, errUnread)
	}
	return page, nil
}

// Cancellations counts the announcements that this node has had of reminders that were deleted outside
// their entity's commits.
func (s *Service) Cancellations() uint64 { return s.announced.Load() }

// StoredReminder returns the name and position of a reminder of d's entity, or the zero Message. It
// also reads those that follow by name, for the round's other deliveries. Its result may therefore
// be as old as the round, so follow it with [Delivery.Require].
func (d *Delivery) StoredReminder(ctx context.Context, name string) (driver.Message, error) {
	r := d.round
	r.mu.Lock()
	m, known := r.listed[name]
	known = known && !r.cancelledLocked(name)
	r.mu.Unlock()
	if known {
		return m, nil
	}
	page, err := r.queue.service.listReminders(ctx, d.Type, d.Entity, name, r.size-d.index)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listed == nil || len(r.listed) > driver.MaxPage {
		r.listed = map[string]driver.Message{}
	}
	delete(r.listed, name)
	for _, m := range page {
		r.listed[m.Reminder] = driver.Message{Position: m.Position, Reminder: m.Reminder}
	}
	return r.listed[name], err
}

// Require makes the commit that acknowledges d delete another message of its entity. The store
// refuses that commit if the message is gone, and d is then delivered again.
func (d *Delivery) Require(p driver.Position) {
	d.required = append(d.required, driver.Ack{Position: p})
}
