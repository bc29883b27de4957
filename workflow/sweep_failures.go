package workflow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A SweepInfo describes a [Sweep] as of its last checkpoint.
type SweepInfo struct {
	Name      string       `json:"name"`
	Taken     int          `json:"taken"` // from the source
	Succeeded int          `json:"succeeded"`
	Failing   int          `json:"failing"` // they are being retried, or have panicked
	Failed    int          `json:"failed"`  // for good
	Skipped   int          `json:"skipped"`
	Failures  []FailedItem `json:"-"` // by number; it lacks the failed items for which the run had no room
}

// A FailedItem is an item of a [Sweep] whose last attempt has failed.
type FailedItem struct {
	Number   int       `json:"number"` // its place in the source, from 1
	Value    Payload   `json:"-"`
	Attempts int       `json:"attempts"` // without those that have panicked
	Error    string    `json:"error"`
	Due      time.Time `json:"due,omitzero"` // the earliest time of its next attempt
	GaveUp   bool      `json:"gaveUp"`       // it has failed for good
}

// Sweeps reads the counts and the failures of a run's sweeps from the store, by name. It leaves out a sweep
// that has succeeded before its first checkpoint. It may return [ErrNotFound].
//
//go:noinline
func (m *Manager) Sweeps(ctx context.Context, id string) ([]SweepInfo, error) {
	if m == nil {
		return nil, errNotJoined
	}
	return m.core.sweeps(ctx, id)
}

// RetryItems gives failures of a sweep a new set of attempts, with the same keys: those with the given numbers, or
// all if none is given. It returns how many, once the request is stored. A stalled run is executed again.
//
// If [Sweep] has returned, the run must have finished, and is restarted there. If that would repeat a later
// step, the error is [ErrCannotRestart].
//
//go:noinline
func (m *Manager) RetryItems(ctx context.Context, id, sweep string, numbers ...int) (int, error) {
	return changeItems(ctx, m, id, itemRequest{sweep, retryItem, numbers})
}

// SkipItems is like [Manager.RetryItems], but drops the items, and interrupts their attempts. [Sweep] counts
// them neither as successes nor as errors.
//
//go:noinline
func (m *Manager) SkipItems(ctx context.Context, id, sweep string, numbers ...int) (int, error) {
	return changeItems(ctx, m, id, itemRequest{sweep, skipItem, numbers})
}

func changeItems(ctx context.Context, m *Manager, id string, r itemRequest) (int, error) {
	if m == nil {
		return 0, errNotJoined
	}
	return m.core.changeItems(ctx, id, r)
}

func (c control) changeItems(ctx context.Context, id string, r itemRequest) (int, error) {
	return send(ctx, c.manager, c.kind.changeItems, id, r)
}

func (m *manager) sweeps(ctx context.Context, id string) (all []SweepInfo, _ error) {
	h, err := m.history(ctx, id)
	if err != nil {
		return nil, err
	}
	codec := cmp.Or(m.kind.codec, wire.CBOR).Name()
	for _, name := range slices.Sorted(maps.Keys(h.sweeps)) {
		s := h.sweeps[name]
		info := SweepInfo{Name: name, Taken: s.Taken, Succeeded: s.Succeeded, Failing: s.failing, Failed: s.Failed, Skipped: s.Skipped}
		for _, i := range s.sorted() {
			if i.Error != nil {
				info.Failures = append(info.Failures, FailedItem{i.Number, Payload{i.Data, codec}, i.Failures, errorText(i.Error), timeOf(i.Due), i.GaveUp})
			}
		}
		all = append(all, info)
	}
	return all, nil
}

type itemRequest struct {
	Sweep   string     `cbor:"1,keyasint"`
	Action  itemAction `cbor:"2,keyasint"`
	Numbers []int      `cbor:"3,keyasint,omitempty"`
}

// selection returns the action for each item that the request means.
func (r itemRequest) selection(h *history) (map[int]itemAction, error) {
	s := h.sweeps[r.Sweep]
	if h.status == "" {
		return nil, ErrNotFound
	} else if s == nil {
		return nil, fmt.Errorf("%w: the run has stored no failures of a sweep %.300q", store.ErrBadArgument, r.Sweep)
	}
	selected := map[int]itemAction{}
	for _, number := range r.Numbers {
		if s.items[number].Error == nil {
			return nil, fmt.Errorf("%w: item %d is not among the failures of %q, so nothing was changed", store.ErrBadArgument, number, r.Sweep)
		}
		selected[number] = r.Action
	}
	for number, item := range s.items {
		if len(r.Numbers) == 0 && item.Error != nil {
			selected[number] = r.Action
		}
	}
	return selected, nil
}
