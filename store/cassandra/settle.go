package cassandra

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store"
)

const (
	doubtAfter    = 2 * time.Second  // a younger hint is left to its writer
	fenceAfter    = 15 * time.Second // longer than a request, so that a slow writer is not refused for ever
	confirmedFor  = time.Minute
	settlePerPage = 64
	settleTimeout = 3 * time.Second
	// messagesAtOnce bounds the memory of a listing, since each message may fill a page.
	messagesAtOnce = 32
)

// A settler checks hints against their entities, and deletes the false ones.
type settler struct {
	entities   *entities
	relay      *relay
	fenceAfter time.Duration
	confirmed  cache[hintKey, time.Time]
}

// weed settles a random sample of the hints that should be gone by now, and returns the page without the
// deleted ones. After an error a hint stays for a later scan: one entity must not hide the others' work.
func (s *settler) weed(ctx context.Context, page []hint) []hint {
	now := time.Now()
	doubtful := slices.DeleteFunc(slices.Clone(page), func(h hint) bool {
		early := h.Due > now.Add(-doubtAfter).UnixMicro() && h.Due < markerDue
		return early || h.age(now) < doubtAfter || now.Sub(s.confirmed.get(h.hintKey)) < confirmedFor
	})
	doubtful = sample(doubtful, settlePerPage)
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	deleted, _ := mapAll(doubtful, func(h hint) (bool, error) { return s.settle(ctx, h) })
	gone := map[hintKey]bool{}
	for i, h := range doubtful {
		gone[h.hintKey] = deleted[i]
	}
	return slices.DeleteFunc(page, func(h hint) bool { return gone[h.hintKey] })
}

// settle deletes a hint if it is false and will stay so. If its transaction could still apply, because its
// writer is paused, settle first changes the values on which that depends.
func (s *settler) settle(ctx context.Context, h hint) (deleted bool, err error) {
	p := s.entities.partition(h.ring(), h.key)
	holds, err := s.holds(ctx, h) // spares a true hint the serial read
	if holds {
		s.confirmed.put(h.hintKey, time.Now())
	}
	if holds || err != nil {
		return false, err
	}
	err = s.entities.change(ctx, p, func(t *txn) error {
		if h.mayApply(&t.entity) {
			deleted = h.age(t.now) >= s.fenceAfter
			t.owner, t.sender = deleted && h.Version != nil, deleted && h.Tail != nil
			return nil
		}
		if h.Due == outboxDue {
			deleted = true
			return s.relay.finish(ctx, &t.entity)
		}
		holds, err := s.holds(ctx, h)
		deleted = !holds
		return err
	})
	if err != nil || !deleted {
		return false, err
	}
	s.entities.hints.remove(ctx, h.hintKey)
	return true, nil
}

// holds reports whether a hint's message or entity exists.
func (s *settler) holds(ctx context.Context, h hint) (bool, error) {
	switch {
	case h.Due == outboxDue:
		return false, nil
	case strings.HasPrefix(h.Class, keysClass):
		e, err := s.entities.read(ctx, s.entities.partition(h.ring(), h.key), s.entities.db.quorum)
		return e.mail.Listed == h.hintRef, err
	}
	m, err := s.message(ctx, h)
	return m != nil, err
}

// message returns nil for a false hint.
func (s *settler) message(ctx context.Context, h hint) (*messageRow, error) {
	m, err := s.entities.message(ctx, s.entities.partition(h.ring(), h.key), h.queue(), h.Position, s.entities.db.quorum)
	if err != nil || m == nil || m.Hint != h.hintRef {
		return nil, err
	}
	return m, nil
}

// discard settles a hint that a reader has found to be false.
func (s *settler) discard(ctx context.Context, h hint) {
	if h.age(time.Now()) >= doubtAfter {
		_, _ = s.settle(ctx, h) // the next reader tries again
	}
}

// messages returns a page of the messages that the selected hints point to.
func (s *settler) messages(ctx context.Context, cluster string, classes []string, selected hintRange, limit int) (page []store.Message, err error) {
	room := pageRoom{limit, store.PageBytes}
	err = s.entities.hints.scan(ctx, cluster, classes, selected, min(limit, messagesAtOnce), func(found []hint) (bool, error) {
		rows, err := mapAll(found, func(h hint) (*messageRow, error) {
			m, err := s.message(ctx, h)
			if err == nil && m == nil {
				s.discard(ctx, h)
			}
			return m, err
		})
		page = appendMessages(page, rows, &room)
		return room.left(), err
	})
	return page, err
}

// appendMessages skips the rows that are nil.
func appendMessages(page []store.Message, rows []*messageRow, room *pageRoom) []store.Message {
	for _, m := range rows {
		if m != nil && room.left() {
			page = append(page, m.body.public())
			room.use(m.Size)
		}
	}
	return page
}

// sample shuffles items and returns up to n of them.
func sample[T any](items []T, n int) []T {
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return items[:min(len(items), n)]
}
