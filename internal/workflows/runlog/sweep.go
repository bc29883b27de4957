package runlog

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store"
)

// This file has what a run stores of a sweep: its position in the source, and the items that have
// not succeeded. Each event holds only the changes since the previous one, so its size does not
// grow with the sweep. Package sweep produces them.

// The limits of a sweep's checkpoints. Those on sizes keep a checkpoint within one event.
const (
	CheckpointEvery  = 5 * time.Second
	MaxSweepErrors   = 10                     // that a sweep returns
	ItemOverhead     = 48                     // the bytes that an item counts for, besides its variable fields
	MaxUnstoredBytes = entity.MaxTaskData / 2 // of new items
	MaxRequests      = 1000                   // of operators, that a page takes at once
)

// A Checkpoint is a sweep's position, and what has changed among its items since the previous one. Items are
// encoded with the workflow's codec. It is also the result of a page, which is all that release 0.5.0 has stored.
type Checkpoint struct {
	Taken     int          `cbor:"taken"` // the counts are those of the whole sweep
	Succeeded int          `cbor:"succeeded"`
	Failed    int          `cbor:"failed"`
	Exhausted bool         `cbor:"exhausted,omitempty"` // the source has ended
	Panicked  bool         `cbor:"panicked,omitempty"`  // only release 0.5.0 has set it
	Paused    bool         `cbor:"paused,omitempty"`    // in the result of a page that has given up its slot for a pause
	First     []byte       `cbor:"first,omitempty"`     // a digest of the item at which the source last resumed
	After     []byte       `cbor:"after,omitempty"`     // the last item taken
	Errors    [][]byte     `cbor:"errors,omitempty"`    // for Sweep to return
	Open      []StoredItem `cbor:"open,omitempty"`      // new and changed items; Data, Began and Error may be left out if they are known
	Finished  []int        `cbor:"finished,omitempty"`  // the numbers of the items to forget
}

// A StoredItem is an item that has been taken and has not succeeded.
type StoredItem struct {
	Number   int    `cbor:"1,keyasint"` // from 1
	Data     []byte `cbor:"2,keyasint,omitempty"`
	Failures int    `cbor:"3,keyasint,omitempty"`
	Began    int64  `cbor:"4,keyasint,omitempty"` // of its first attempt, once that has failed
	Due      int64  `cbor:"5,keyasint,omitempty"`

	// These are never in the result of a page.
	Error    []byte `cbor:"6,keyasint,omitempty"`
	GaveUp   bool   `cbor:"7,keyasint,omitempty"`
	Identity []byte `cbor:"8,keyasint,omitempty"` // for ItemKey, since other code may decode Data differently
}

func (i StoredItem) size() int { return len(i.Data) + len(i.Identity) + len(i.Error) + ItemOverhead }

// An itemSet has items by number, and their totals.
type itemSet struct {
	Items              map[int]StoredItem
	Bytes, GaveUpBytes int
	Failing, GaveUp    int
}

// Put adds an item, or replaces the one with its number.
func (s *itemSet) Put(item StoredItem) {
	if s.Items == nil {
		s.Items = map[int]StoredItem{}
	}
	s.Remove(item.Number)
	s.Items[item.Number] = item
	s.count(item, 1)
}

// Remove forgets an item, if the set has it.
func (s *itemSet) Remove(number int) {
	if item, known := s.Items[number]; known {
		delete(s.Items, number)
		s.count(item, -1)
	}
}

func (s *itemSet) count(item StoredItem, sign int) {
	s.Bytes += sign * item.size()
	if item.GaveUp {
		s.GaveUp += sign
		s.GaveUpBytes += sign * item.size()
	} else if item.Error != nil {
		s.Failing += sign
	}
}

// Sorted returns the items by number.
func (s *itemSet) Sorted() []StoredItem {
	return sorting.Collect(maps.Values(s.Items), func(a, b StoredItem) int { return a.Number - b.Number })
}

// FirstErrors returns the errors of the first items that have failed for good.
func (s *itemSet) FirstErrors() (errs [][]byte) {
	for _, item := range s.Sorted() {
		if item.GaveUp && len(errs) < MaxSweepErrors {
			errs = append(errs, item.Error)
		}
	}
	return errs
}

// A SweepChange is the content of a swept event: a checkpoint, or an operator's requests.
type SweepChange struct {
	Checkpoint *Checkpoint        `cbor:"1,keyasint,omitempty"`
	Mark       SweepMark          `cbor:"2,keyasint"`           // set with Checkpoint
	Requests   map[int]ItemAction `cbor:"3,keyasint,omitempty"` // by the item's number
	Retried    []int              `cbor:"4,keyasint,omitempty"` // the requests to retry that are carried out
}

// A SweepMark is what a swept event adds to its checkpoint.
type SweepMark struct {
	Serial    int    `cbor:"1,keyasint,omitempty"` // counts the checkpoints
	FirstPage string `cbor:"2,keyasint,omitempty"` // the steps that have stored the first and the latest
	Page      string `cbor:"3,keyasint,omitempty"`
	Skipped   int    `cbor:"4,keyasint,omitempty"`
}

// An ItemAction is what an operator wants for an item. The values are stored, and the higher one wins.
type ItemAction uint8

// The actions.
const (
	RetryItem ItemAction = iota + 1
	SkipItem
)

var sweepChanges = OwnCodec[SweepChange]()

// Event returns the event that stores the change for the named sweep.
func (c SweepChange) Event(sweep string) *Swept {
	data, err := sweepChanges.Append(nil, &c)
	if err != nil {
		panic(err) // it has only numbers, bytes and valid names
	}
	return &Swept{Sweep: sweep, Change: data}
}

// Decode returns the change that the event stores.
func (e *Swept) Decode() (c SweepChange, err error) {
	_, err = sweepChanges.Decode(e.Change, &c)
	return c, err
}

// A SweepState is the sum of a sweep's changes. Its checkpoint has no lists.
type SweepState struct {
	Checkpoint
	SweepMark
	itemSet
	Requests map[int]ItemAction
}

// Complete reports whether the source has ended, and all remaining items have failed for good.
func (s *SweepState) Complete() bool { return s.Exhausted && len(s.Items) == s.GaveUp }

// AddCheckpoint applies a checkpoint. An item keeps the fields that the checkpoint leaves out.
func (s *SweepState) AddCheckpoint(c Checkpoint) {
	for _, number := range c.Finished {
		s.Remove(number)
		delete(s.Requests, number)
	}
	for _, item := range c.Open {
		if old, known := s.Items[item.Number]; known {
			item.Data, item.Identity, item.Began = old.Data, old.Identity, cmp.Or(item.Began, old.Began)
			if item.Error == nil {
				item.Error = old.Error
			}
		}
		s.Put(item)
	}
	c.Open, c.Finished, c.Errors, c.Panicked, c.Paused = nil, nil, nil, false, false
	s.Checkpoint = c
}

func (s *SweepState) add(c SweepChange) {
	if c.Checkpoint != nil {
		s.AddCheckpoint(*c.Checkpoint)
		s.SweepMark = c.Mark
	}
	for _, number := range c.Retried {
		if s.Requests[number] == RetryItem {
			delete(s.Requests, number)
		}
	}
	for number, action := range c.Requests {
		s.Requests[number] = max(s.Requests[number], action)
	}
}

// events returns the shortest log with this state.
func (s *SweepState) events(name string) (log []Event) {
	part, bytes := s.Checkpoint, 0
	for _, item := range s.Sorted() {
		if bytes >= MaxUnstoredBytes {
			log = append(log, SweepChange{Checkpoint: &Checkpoint{Open: part.Open}}.Event(name))
			part.Open, bytes = nil, 0
		}
		part.Open, bytes = append(part.Open, item), bytes+item.size()
	}
	return append(log, SweepChange{Checkpoint: &part, Mark: s.SweepMark}.Event(name), SweepChange{Requests: s.Requests}.Event(name))
}

// SweepStates has the sweeps of a run's turn that have stored a swept event, by name.
type SweepStates map[string]*SweepState

func (h *History) addToSweep(e *Swept) {
	if h.Sweeps == nil {
		h.Sweeps = SweepStates{}
	}
	s := cmp.Or(h.Sweeps[e.Sweep], &SweepState{Requests: map[int]ItemAction{}})
	h.Sweeps[e.Sweep] = s
	before := s.Taken + s.Succeeded + s.Failed
	c, _ := e.Decode() // it was checked before it was stored
	s.add(c)
	if page := h.Open[s.Page]; page != nil {
		page.Sweep = s
	}
	if s.Taken+s.Succeeded+s.Failed > before {
		h.Executions.Lost = 0
	}
}

// Events returns the shortest log with the state of all sweeps. A rewritten log needs them, or its
// sweeps lose their progress.
func (all SweepStates) Events() (log []Event) {
	for _, name := range sorting.Keys(all) {
		log = append(log, all[name].events(name)...)
	}
	return log
}

// BytesWithout is at least the size of the events of all other sweeps.
func (all SweepStates) BytesWithout(name string) (bytes int) {
	const overhead, requestBytes = 600, 6
	for other, s := range all {
		if other != name {
			bytes += overhead + 4*len(other) + len(s.After) + s.Bytes + requestBytes*len(s.Requests)
		}
	}
	return bytes
}

// failingItems counts the items that are being retried by a page that has not ended.
func (h *History) failingItems() (count int) {
	for _, s := range h.Sweeps {
		if h.Open[s.Page] != nil {
			count += s.Failing
		}
	}
	return count
}

// SweepWasStopped reports whether a page has been cancelled, or has given up on the source.
func (h *History) SweepWasStopped(name string) bool {
	number := 0
	for h.Steps[PageName(name, number)].Succeeded() {
		number++
	}
	return h.Steps[PageName(name, number)].Failed()
}

// Resumes reports whether a step is a page whose next attempt goes on from a checkpoint.
func (all SweepStates) Resumes(step string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), func(s *SweepState) bool { return s.Page == step })
}

// Without leaves out what is stored already.
func (i StoredItem) Without(stored StoredItem) StoredItem {
	if stored.Number != 0 {
		i.Data, i.Identity = nil, nil
	}
	if stored.Began == i.Began {
		i.Began = 0
	}
	if bytes.Equal(stored.Error, i.Error) {
		i.Error = nil
	}
	return i
}

// PageName returns the name of the step for a sweep's page. The pages count from 0.
func PageName(sweep string, number int) string { return fmt.Sprint(sweep, "/", number) }

// An ItemRequest is an operator's request to retry or skip failed items. Without numbers it means
// all.
type ItemRequest struct {
	Sweep   string     `cbor:"1,keyasint"`
	Action  ItemAction `cbor:"2,keyasint"`
	Numbers []int      `cbor:"3,keyasint,omitempty"`
}

// Selection returns the action for each item that the request means.
func (r ItemRequest) Selection(h *History) (map[int]ItemAction, error) {
	s := h.Sweeps[r.Sweep]
	if h.Status == "" {
		return nil, ErrNotFound
	} else if s == nil {
		return nil, fmt.Errorf("%w: the run has stored no failures of a sweep %.300q", store.ErrBadArgument, r.Sweep)
	}
	selected := map[int]ItemAction{}
	for _, number := range r.Numbers {
		if s.Items[number].Error == nil {
			return nil, fmt.Errorf("%w: item %d is not among the failures of %q, so nothing was changed", store.ErrBadArgument, number, r.Sweep)
		}
		selected[number] = r.Action
	}
	for number, item := range s.Items {
		if len(r.Numbers) == 0 && item.Error != nil {
			selected[number] = r.Action
		}
	}
	return selected, nil
}
