package workflow

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// An Entry is a run in a list.
type Entry struct {
	ID      string    `json:"id"`
	Since   time.Time `json:"since"` // when it got its status
	Cursor  int64     `json:"cursor,string"`
	Status  Status    `json:"status,omitempty"`
	Started time.Time `json:"started,omitzero"` // only set by Find
}

// A Filter selects runs.
type Filter struct {
	Status Status // empty for all
	Prefix string // of the ID
	After  int64  // 0, or the Cursor of an entry; it needs a Status
}

// A listing reads the markers of one workflow's runs.
type listing struct {
	node work.Node
	typ  string
}

// marker returns the due time of the reminders that list the runs with a status.
func marker(typ string, s Status) time.Time {
	return work.Marker(typ).Add(time.Duration(slices.Index(markers, s)) * time.Microsecond)
}

// page returns the cursor of the next page, or -1.
func (l listing) page(ctx context.Context, status Status, after int64) (entries []Entry, next int64, err error) {
	if !slices.Contains(markers, status) {
		return nil, -1, fmt.Errorf("%w: %.80q is not one of the statuses %v", store.ErrBadArgument, status, markers)
	}
	due := marker(l.typ, status).UnixMicro()
	found, err := l.node.Store().(store.Inbox).Pending(ctx, l.node.Name(), store.Position{Due: due, ID: after}, due, store.MaxPage)
	next = -1
	if len(found) == store.MaxPage {
		next = found[len(found)-1].ID
	}
	if db, ok := l.node.Store().(store.Confirmer); ok && err == nil {
		found, err = db.Confirm(ctx, l.node.Name(), found)
	}
	for _, m := range found {
		if m.Type == l.typ {
			entries = append(entries, Entry{ID: m.Entity, Since: timeOf(m.Sent), Cursor: m.ID, Status: status})
		}
	}
	return entries, next, err
}

// countUnfinished counts the running, waiting and stalled runs, whose markers are adjacent, up to
// store.MaxPage. It also returns the ID of one.
func (l listing) countUnfinished(ctx context.Context) (count int, first string, _ error) {
	after, until := store.Position{Due: marker(l.typ, Running).UnixMicro()}, marker(l.typ, Stalled).UnixMicro()
	for {
		page, err := l.node.Store().(store.Inbox).Pending(ctx, l.node.Name(), after, until, store.MaxPage)
		for _, m := range page {
			after = m.Position
			if m.Type == l.typ {
				count, first = count+1, cmp.Or(first, m.Entity)
			}
		}
		if err != nil || len(page) < store.MaxPage || count >= store.MaxPage {
			return min(count, store.MaxPage), first, err
		}
	}
}

func (l listing) list(ctx context.Context, status Status, after int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		l.pages(ctx, status, after, yield, func(entries []Entry) ([]Entry, error) { return entries, nil })
	}
}

// pages yields what prepare makes of each page, and reports whether it has reached the end.
func (l listing) pages(ctx context.Context, status Status, after int64, yield func(Entry, error) bool, prepare func([]Entry) ([]Entry, error)) bool {
	for after >= 0 {
		entries, next, err := l.page(ctx, status, after)
		for part := range slices.Chunk(entries, 100) {
			if err == nil {
				part, err = prepare(part)
			}
			if err != nil {
				break
			}
			for _, e := range part {
				if !yield(e, nil) {
					return false
				}
			}
		}
		if err != nil {
			yield(Entry{}, err)
			return false
		}
		after = next
	}
	return true
}

func (l listing) find(ctx context.Context, f Filter) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		statuses := []Status{f.Status}
		if f.Status == "" {
			statuses = slices.Insert(Statuses(), 2, Failing)
		}
		failing, err := l.failing(ctx, f)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for _, status := range statuses {
			unwanted := func(e Entry) bool {
				return !strings.HasPrefix(e.ID, f.Prefix) || failing[e.ID] && (status == Running || status == Waiting)
			}
			prepare := func(entries []Entry) ([]Entry, error) { return l.withStarts(ctx, slices.DeleteFunc(entries, unwanted)) }
			if !l.pages(ctx, status, f.After, yield, prepare) {
				return
			}
		}
	}
}

// failing returns the runs that a filter must not find as running or waiting.
func (l listing) failing(ctx context.Context, f Filter) (map[string]bool, error) {
	if f.Status == "" && f.After != 0 {
		return nil, fmt.Errorf("%w: a filter with a cursor needs a status", store.ErrBadArgument)
	}
	if f.Status != "" && f.Status != Running && f.Status != Waiting {
		return nil, nil
	}
	ids := map[string]bool{}
	for e, err := range l.list(ctx, Failing, 0) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(e.ID, f.Prefix) {
			ids[e.ID] = true
		}
	}
	return ids, nil
}

// withStarts sets Started, from the first event of each run.
func (l listing) withStarts(ctx context.Context, entries []Entry) ([]Entry, error) {
	if len(entries) == 0 {
		return nil, nil
	}
	queries := make([]store.Query, len(entries))
	for i, e := range entries {
		queries[i] = store.Query{Entity: store.EntityKey(e.ID), Limit: 1, Snapshot: true}
	}
	codec, err := wire.NewValue[storedEvent]("event", nil)
	if err != nil {
		return nil, err
	}
	found, err := l.node.Store().(store.Journal).Load(ctx, store.Ring{Cluster: l.node.Name(), Type: l.typ}, queries)
	for i := 0; err == nil && i < len(entries); i++ {
		if events := found[i].Events; len(events) > 0 { // otherwise it was deleted meanwhile
			first, _, _ := codec.Decode(events[0].Data) // a damaged run is still listed
			if start, ok := decodeEvent(first).(*started); ok {
				entries[i].Started = timeOf(start.firstStart())
			}
		}
	}
	return entries, err
}
