package cassandra

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	doubtAfter    = 2 * time.Second  // a younger hint is left to its writer
	fenceAfter    = 15 * time.Second // longer than a request, so that a slow writer is not refused for ever
	confirmedFor  = time.Minute
	settleAtOnce  = 64 // entities
	settleTimeout = 3 * time.Second
	// An entity with this many hints of immediate messages has them compared with its count in each scan.
	crowdedFrom = 8
	// messagesAtOnce bounds the memory of a listing, since each message may fill a page.
	messagesAtOnce = 32
)

// A settler checks hints against their entities, and deletes the false ones.
type settler struct {
	entities   *entities
	relay      *relay
	fenceAfter time.Duration
	timeout    time.Duration
	confirmed  cache[hintKey, time.Time]
	early      cache[hintKey, time.Time] // when this process first saw each hint of a clock that is ahead
}

// weed settles the hints that should be gone by now, and returns the page without the deleted ones. It takes
// a sample of entities, and more samples while it finds false hints. After an error a hint stays for a later
// scan: one entity must not hide the others' work.
func (s *settler) weed(ctx context.Context, page []hint) []hint {
	now := time.Now()
	groups := slices.DeleteFunc(byTarget(page), func(group []hint) bool {
		return !crowded(group) && !slices.ContainsFunc(group, func(h hint) bool { return s.doubtful(h, now) })
	})
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	gone := map[hintKey]bool{}
	for some := range slices.Chunk(largestFirst(groups, settleAtOnce/2), settleAtOnce) {
		before := len(gone)
		deleted, _ := mapAll(some, func(group []hint) ([]hint, error) { return s.check(ctx, group, now) })
		for _, h := range slices.Concat(deleted...) {
			gone[h.hintKey] = true
		}
		if len(gone) == before {
			break
		}
	}
	return slices.DeleteFunc(page, func(h hint) bool { return gone[h.hintKey] })
}

func crowded(group []hint) bool {
	return len(group) >= crowdedFrom && group[0].target().kind == immediate
}

// largestFirst returns the n largest groups, and then the others in random order.
func largestFirst(groups [][]hint, n int) [][]hint {
	groups = sample(groups, len(groups))
	slices.SortStableFunc(groups, func(a, b []hint) int { return cmp.Compare(len(b)/crowdedFrom, len(a)/crowdedFrom) })
	sample(groups[min(n, len(groups)):], 0)
	return groups
}

func (s *settler) doubtful(h hint, now time.Time) bool {
	notDue := h.Due > now.Add(-doubtAfter).UnixMicro() && h.Due < markerDue
	return !notDue && s.age(h, now) >= doubtAfter && now.Sub(s.confirmed.get(h.hintKey)) >= confirmedFor
}

// age does not wait for the clock of a writer that is ahead.
func (s *settler) age(h hint, now time.Time) time.Duration {
	written := time.UnixMicro(h.Written)
	if seen := s.early.get(h.hintKey); !seen.IsZero() {
		written = seen
	} else if written.After(now) {
		written = now
		s.early.put(h.hintKey, now)
	}
	return now.Sub(written)
}

// check settles the hints of one target if one seems false, and returns those that it has deleted.
func (s *settler) check(ctx context.Context, group []hint, now time.Time) ([]hint, error) {
	suspect, err := s.suspect(ctx, group, now)
	if !suspect || err != nil {
		return nil, err
	}
	v, err := s.settle(ctx, group)
	return v.deleted, err
}

// suspect spares true hints the serial read, which competes with their entity's transactions.
func (s *settler) suspect(ctx context.Context, group []hint, now time.Time) (bool, error) {
	if crowded(group) {
		e, err := s.entities.read(ctx, s.entities.partition(group[0].ring(), group[0].key), s.entities.db.quorum)
		if err != nil || len(group) > e.count(immediate) || rowKey(group[0].Position) < e.mail.Start[immediate] {
			return true, err
		}
	}
	doubtful := sample(slices.DeleteFunc(slices.Clone(group), func(h hint) bool { return !s.doubtful(h, now) }), queuePage)
	stored, err := s.entities.referents(ctx, doubtful)
	for _, h := range doubtful {
		if _, ok := stored[h.place()]; !ok {
			return true, err
		}
		s.confirmed.put(h.hintKey, now)
	}
	return false, err
}

// A verdict is the outcome of settling hints.
type verdict struct {
	deleted   []hint
	current   []hint // those that their entity refers to
	undecided bool   // some may yet become true
}

// settle deletes those hints of one target that are false and will stay so. If a hint's transaction could
// still apply, because its writer is paused, settle first changes the values on which that depends.
func (s *settler) settle(ctx context.Context, group []hint) (v verdict, err error) {
	err = s.entities.change(ctx, s.entities.partition(group[0].ring(), group[0].key), func(t *txn) error {
		v = verdict{}
		var ended []hint
		for _, h := range group {
			switch {
			case !h.mayApply(&t.entity):
				ended = append(ended, h)
			case s.age(h, t.now) >= s.fenceAfter:
				if h.Version != nil {
					t.fence()
				}
				t.sender = t.sender || h.Tail != nil
				v.deleted = append(v.deleted, h)
			default:
				v.undecided = true
			}
		}
		if len(ended) > 0 && ended[0].Due == outboxDue {
			v.deleted = append(v.deleted, ended...)
			return s.relay.finish(ctx, &t.entity)
		}
		stored, err := s.entities.referents(ctx, ended)
		remaining := spanOf(indexKeysOf(stored))
		for _, h := range ended {
			if e, ok := stored[h.place()]; !ok || e.Hint.supersedes(h.hintRef) {
				h.Forward = remaining
				v.deleted = append(v.deleted, h)
			} else if e.Hint == h.hintRef {
				v.current = append(v.current, h)
			}
		}
		return err
	})
	if err != nil {
		return verdict{}, err
	}
	s.entities.retract(ctx, v.deleted)
	return v, nil
}

func indexKeysOf(stored map[place]entry) (keys []string) {
	for at := range stored {
		if at.indexKey != "" {
			keys = append(keys, at.indexKey)
		}
	}
	return keys
}

// discard settles a hint that a reader has found to be false.
func (s *settler) discard(ctx context.Context, h hint) {
	if s.age(h, time.Now()) >= doubtAfter {
		_, _ = s.settle(ctx, []hint{h}) // the next reader tries again
	}
}

// messages returns a page of the messages that the selected hints point to.
func (s *settler) messages(ctx context.Context, cluster string, classes []string, selected hintRange, limit int) (page []driver.Message, err error) {
	room := pageRoom{limit, driver.PageBytes}
	var seen distinct
	err = s.entities.hints.scan(ctx, cluster, classes, selected, min(limit, messagesAtOnce), func(found []hint) (bool, error) {
		rows, err := mapAll(seen.filter(found), func(h hint) (*messageRow, error) {
			m, err := s.entities.message(ctx, s.entities.partition(h.ring(), h.key), h.queue(), h.Position, s.entities.db.quorum)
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
func appendMessages(page []driver.Message, rows []*messageRow, room *pageRoom) []driver.Message {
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
