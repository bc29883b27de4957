package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
)

const (
	saveAfter    = 10 * time.Second // a message's wait before its key is looked up, and the time between two passes
	fullPassEach = 15 * time.Minute // well below the shortest lifetime of a key

	// settlePasses says which pass after a start or an outage is a full one. Entities should have owners by then.
	settlePasses = 3

	// KeyGrace is added to the lifetime of a key, so that its result is still there for a repeat that is sent
	// at the last moment.
	KeyGrace = 3 * saveAfter
)

// A ResultFinder returns, for each message, the stored results by which its entity would recognize it as a repeat.
type ResultFinder func(context.Context, store.Journal, store.Ring, []store.Message) ([][]store.Result, error)

// A resultSaver keeps a repeat from taking effect when it waits for longer than its key is remembered. It copies
// the key's results into the note of the waiting message. It needs nothing from the entity, so it also works
// while that is busy, cannot start or has no host.
//
// A pass reads only the messages that are new since the last one. An occasional full pass finds the repeats whose
// original has been handled meanwhile, and those of entities that have moved to this node.
type resultSaver struct {
	service *Service
	find    ResultFinder
}

// SaveResults starts the node's resultSaver, unless the store cannot list messages. It can be repeated. s may be nil.
func (s *Service) SaveResults(find ResultFinder) {
	if s != nil && s.reminders != nil {
		s.saving.Do(func() { go resultSaver{s, find}.run() })
	}
}

// SetResultFinder replaces the ResultFinder of SaveResults for one type. s may be nil.
func (s *Service) SetResultFinder(typ string, find ResultFinder) {
	if s != nil {
		s.finders.Store(typ, find)
	}
}

// NeedsExpiredKeys reports whether expired results must not be deleted yet, because they may have expired while no
// node could copy them. After a start or an outage, that lasts until a full pass has succeeded, but at most for
// fullPassEach. s may be nil.
func (s *Service) NeedsExpiredKeys() bool { return s != nil && now() < s.keepKeys.Load() }

func (r resultSaver) run() {
	s := r.service
	var immediate, timed store.Position
	var fullPass time.Time
	var settling int // the passes that remain of settlePasses
	keepKeys := func() {
		settling = settlePasses
		s.keepKeys.Store(now() + fullPassEach.Microseconds())
	}
	keepKeys()
	jobs.Job{Name: "waiting_repeats", Every: saveAfter}.Run(s.node, func(p *jobs.Pass) {
		if settling == 1 {
			fullPass = time.Time{}
		}
		settling = max(settling-1, 0)
		immediateDone, timedDone := true, true
		if r.hasWork() {
			if time.Since(fullPass) >= fullPassEach {
				immediate, timed, fullPass = store.Position{}, store.Position{Due: 1}, time.Now()
			}
			immediate, immediateDone = r.pass(p, immediate)
			timed, timedDone = r.pass(p, r.rewind(timed))
		}
		caughtUp := settling == 0 && immediateDone && timedDone
		if s.Outage() != nil {
			keepKeys()
		} else if caughtUp {
			s.keepKeys.Store(0)
		}
	})
}

func (r resultSaver) hasWork() bool {
	for _, st := range r.service.scanner.last() {
		if st.Pending > 0 && time.Since(st.Oldest) >= saveAfter {
			return true
		}
	}
	return false
}

// rewind moves a position back to the new messages that were stored before it, because their due time had passed.
func (r resultSaver) rewind(timed store.Position) store.Position {
	for _, st := range r.service.scanner.last() {
		if st.backdated != 0 && st.backdated <= timed.Due {
			timed = store.Position{Due: st.backdated}
		}
	}
	return timed
}

// pass handles the immediate or the timed messages that follow a position and have waited long enough. It returns
// where to continue, which is before the first page that has failed, and whether none has failed.
func (r resultSaver) pass(p *jobs.Pass, after store.Position) (resume store.Position, complete bool) {
	s, cutoff, complete := r.service, now()-saveAfter.Microseconds(), true
	isBeyond := func(m store.Message) bool { return (m.Due == 0) != (after.Due == 0) || cmp.Or(m.Due, m.Sent) > cutoff }
	resume = after
	for limit := 16; ; limit = min(2*limit, store.ReceiveMessages) {
		page, err := s.page(p, "list waiting messages", func(ctx context.Context) ([]store.Message, error) {
			return s.reminders.Messages(ctx, s.cluster, after, limit)
		})
		if end := slices.IndexFunc(page, isBeyond); end >= 0 {
			page = page[:end]
		}
		if err != nil || len(page) == 0 {
			return resume, complete && err == nil
		}
		for typ, messages := range r.candidates(page) {
			err = r.save(typ, messages)
			complete = complete && err == nil
		}
		after = page[len(page)-1].Position
		if complete {
			resume = after
		}
	}
}

// candidates returns, by type, the keyed messages without saved results that no other node is responsible for.
func (r resultSaver) candidates(page []store.Message) map[string][]store.Message {
	byType := map[string][]store.Message{}
	for _, m := range page {
		if m.Key == "" || m.Reminder != "" || noteOf(&m).results != "" {
			continue
		}
		if q := r.service.queue(m.Type); q != nil {
			if owner, _ := q.host.Locate(m.Entity); !owner.IsZero() && owner != r.service.node.ID() {
				continue
			}
		}
		byType[m.Type] = append(byType[m.Type], m)
	}
	return byType
}

func (r resultSaver) save(typ string, messages []store.Message) error {
	s, find := r.service, r.find
	if own, ok := s.finders.Load(typ); ok {
		find = own.(ResultFinder)
	}
	var found [][]store.Result
	err := s.request("read the results of waiting messages", func(ctx context.Context) (err error) {
		found, err = find(ctx, s.db, store.Ring{Cluster: s.cluster, Type: typ}, messages)
		return err
	})
	for i, results := range found {
		if len(results) == 0 {
			continue
		}
		m, n := messages[i], noteOf(&messages[i])
		encoded, _ := json.Marshal(results) // strings, bytes and numbers cannot fail
		n.results = string(encoded)
		m.Error = n.String()
		err = errors.Join(err, s.recordFailure(m, false, 0))
		if q := s.queue(typ); q != nil {
			q.dispatcher.noteResults(m.Entity, m.ID, n.results)
		}
	}
	return err
}
