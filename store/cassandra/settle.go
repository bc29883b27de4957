package cassandra

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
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
	confirmed  cql.Cache[hint.Key, time.Time]
	early      cql.Cache[hint.Key, time.Time] // when this process first saw each hint of a clock that is ahead
}

// weed settles the hints that should be gone by now, and returns the page without the deleted ones. It takes
// a sample of entities, and more samples while it finds false hints. After an error a hint stays for a later
// scan: one entity must not hide the others' work.
func (s *settler) weed(ctx context.Context, page []hint.Hint) []hint.Hint {
	now := time.Now()
	groups := slices.DeleteFunc(byTarget(page), func(group []hint.Hint) bool {
		return !crowded(group) && !slices.ContainsFunc(group, func(h hint.Hint) bool { return s.doubtful(h, now) })
	})
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	gone := map[hint.Key]bool{}
	for some := range slices.Chunk(largestFirst(groups, settleAtOnce/2), settleAtOnce) {
		before := len(gone)
		deleted, _ := cql.MapAll(some, func(group []hint.Hint) ([]hint.Hint, error) { return s.check(ctx, group, now) })
		for _, h := range slices.Concat(deleted...) {
			gone[h.Key] = true
		}
		if len(gone) == before {
			break
		}
	}
	return slices.DeleteFunc(page, func(h hint.Hint) bool { return gone[h.Key] })
}

func crowded(group []hint.Hint) bool {
	return len(group) >= crowdedFrom && targetOf(group[0]).kind == immediate
}

// largestFirst returns the n largest groups, and then the others in random order.
func largestFirst(groups [][]hint.Hint, n int) [][]hint.Hint {
	groups = cql.Sample(groups, len(groups))
	slices.SortStableFunc(groups, func(a, b []hint.Hint) int { return cmp.Compare(len(b)/crowdedFrom, len(a)/crowdedFrom) })
	cql.Sample(groups[min(n, len(groups)):], 0)
	return groups
}

func (s *settler) doubtful(h hint.Hint, now time.Time) bool {
	notDue := h.Due > now.Add(-doubtAfter).UnixMicro() && h.Due < markertime.First
	return !notDue && s.age(h, now) >= doubtAfter && now.Sub(s.confirmed.Get(h.Key)) >= confirmedFor
}

// age does not wait for the clock of a writer that is ahead.
func (s *settler) age(h hint.Hint, now time.Time) time.Duration {
	written := time.UnixMicro(h.Written)
	if seen := s.early.Get(h.Key); !seen.IsZero() {
		written = seen
	} else if written.After(now) {
		written = now
		s.early.Put(h.Key, now)
	}
	return now.Sub(written)
}

// check settles the hints of one target if one seems false, and returns those that it has deleted.
func (s *settler) check(ctx context.Context, group []hint.Hint, now time.Time) ([]hint.Hint, error) {
	suspect, err := s.suspect(ctx, group, now)
	if !suspect || err != nil {
		return nil, err
	}
	v, err := s.settle(ctx, group)
	return v.deleted, err
}

// suspect spares true hints the serial read, which competes with their entity's transactions.
func (s *settler) suspect(ctx context.Context, group []hint.Hint, now time.Time) (bool, error) {
	if crowded(group) {
		p := s.entities.partition(group[0].Ring(), group[0].EntityKey)
		e, err := s.entities.read(ctx, p, p.DB.Quorum)
		if err != nil || len(group) > e.count(immediate) || rowKey(group[0].Position) < e.mail.Start[immediate] {
			return true, err
		}
	}
	doubtful := cql.Sample(slices.DeleteFunc(slices.Clone(group), func(h hint.Hint) bool { return !s.doubtful(h, now) }), queuePage)
	stored, err := s.entities.referents(ctx, doubtful)
	for _, h := range doubtful {
		if _, ok := stored[h.Place()]; !ok {
			return true, err
		}
		s.confirmed.Put(h.Key, now)
	}
	return false, err
}

// A verdict is the outcome of settling hints.
type verdict struct {
	deleted   []hint.Hint
	current   []hint.Hint // those that their entity refers to
	undecided bool        // some may yet become true
}

// settle deletes those hints of one target that are false and will stay so. If a hint's transaction could
// still apply, because its writer is paused, settle first changes the values on which that depends.
func (s *settler) settle(ctx context.Context, group []hint.Hint) (v verdict, err error) {
	err = s.entities.change(ctx, s.entities.partition(group[0].Ring(), group[0].EntityKey), func(t *mutation) error {
		v = verdict{}
		var ended []hint.Hint
		for _, h := range group {
			switch {
			case !mayApply(h, &t.entity):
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
		if len(ended) > 0 && ended[0].Due == hint.OutboxDue {
			v.deleted = append(v.deleted, ended...)
			return s.relay.finish(ctx, &t.entity)
		}
		stored, err := s.entities.referents(ctx, ended)
		remaining := hint.SpanOf(indexKeysOf(stored))
		for _, h := range ended {
			if e, ok := stored[h.Place()]; !ok || e.Hint.Supersedes(h.Ref) {
				h.Forward = remaining
				v.deleted = append(v.deleted, h)
			} else if e.Hint == h.Ref {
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

func indexKeysOf(stored map[hint.Place]entry) (keys []string) {
	for at := range stored {
		if at.IndexKey != "" {
			keys = append(keys, at.IndexKey)
		}
	}
	return keys
}

// discard settles a hint that a reader has found to be false.
func (s *settler) discard(ctx context.Context, h hint.Hint) {
	if s.age(h, time.Now()) >= doubtAfter {
		_, _ = s.settle(ctx, []hint.Hint{h}) // the next reader tries again
	}
}

// messages returns a page of the messages that the selected hints point to.
func (s *settler) messages(ctx context.Context, cluster string, classes []string, selected hint.Range, limit int) (page []driver.Message, err error) {
	room := cql.PageRoom{Items: limit, Bytes: driver.PageBytes}
	var seen hint.Distinct
	err = s.entities.hints.Scan(ctx, cluster, classes, selected, min(limit, messagesAtOnce), func(found []hint.Hint) (bool, error) {
		rows, err := cql.MapAll(seen.Filter(found), func(h hint.Hint) (*messageRow, error) {
			p := s.entities.partition(h.Ring(), h.EntityKey)
			m, err := s.entities.message(ctx, p, queueOfHint(h), h.Position, p.DB.Quorum)
			if err == nil && m == nil {
				s.discard(ctx, h)
			}
			return m, err
		})
		page = appendMessages(page, rows, &room)
		return room.Left(), err
	})
	return page, err
}

// appendMessages skips the rows that are nil.
func appendMessages(page []driver.Message, rows []*messageRow, room *cql.PageRoom) []driver.Message {
	for _, m := range rows {
		if m != nil && room.Left() {
			page = append(page, m.body.public())
			room.Use(m.Size)
		}
	}
	return page
}

// confirmEntries returns all entries of the entities that some hints of one index point to, and settles the false hints.
func (s *settler) confirmEntries(ctx context.Context, page []hint.Hint) ([]foundEntry, error) {
	found, err := cql.MapAll(byTarget(page), func(group []hint.Hint) ([]foundEntry, error) {
		p := s.entities.partition(group[0].Ring(), group[0].EntityKey)
		r, err := p.resolvedIndexRow(ctx, group[0].Index)
		if err != nil {
			return nil, err
		}
		var doubtful []hint.Hint
		for _, h := range group {
			k := r.find(h.IndexKey)
			needless := k == nil || k.Hint.Supersedes(h.Ref)
			if needless && h.Forward == nil && s.age(h, time.Now()) >= doubtAfter {
				doubtful = append(doubtful, h)
			}
		}
		s.trySettle(ctx, doubtful)
		return r.entries(p.ID), nil
	})
	return slices.Concat(found...), err
}

// trySettle leaves a hint to the next reader after an error.
func (s *settler) trySettle(ctx context.Context, all []hint.Hint) {
	for _, group := range byTarget(all) {
		ctx, cancel := context.WithTimeout(ctx, s.timeout)
		_, _ = s.settle(ctx, group)
		cancel()
	}
}
