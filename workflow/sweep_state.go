package workflow

import (
	"cmp"
	"maps"
	"slices"
)

// This file has what a run stores of a sweep. Times are Unix microseconds.

// A checkpoint is a sweep's position, and what has changed among its items since the previous one. Items are
// encoded with the workflow's codec. It is also the result of a page, which is all that release 0.5.0 has stored.
type checkpoint struct {
	Taken     int          `cbor:"taken"` // the counts are those of the whole sweep
	Succeeded int          `cbor:"succeeded"`
	Failed    int          `cbor:"failed"`
	Exhausted bool         `cbor:"exhausted,omitempty"` // the source has ended
	Panicked  bool         `cbor:"panicked,omitempty"`  // only release 0.5.0 has set it
	Paused    bool         `cbor:"paused,omitempty"`    // in the result of a page that has given up its slot for a pause
	First     []byte       `cbor:"first,omitempty"`     // a digest of the item at which the source last resumed
	After     []byte       `cbor:"after,omitempty"`     // the last item taken
	Errors    [][]byte     `cbor:"errors,omitempty"`    // for Sweep to return
	Open      []storedItem `cbor:"open,omitempty"`      // new and changed items; Data, Began and Error may be left out if they are known
	Finished  []int        `cbor:"finished,omitempty"`  // the numbers of the items to forget
}

// A storedItem is an item that has been taken and has not succeeded.
type storedItem struct {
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

func (i storedItem) size() int { return len(i.Data) + len(i.Identity) + len(i.Error) + itemOverhead }

// An itemSet has items by number, and their totals.
type itemSet struct {
	items              map[int]storedItem
	bytes, gaveUpBytes int
	failing, gaveUp    int
}

func (s *itemSet) put(item storedItem) {
	if s.items == nil {
		s.items = map[int]storedItem{}
	}
	s.remove(item.Number)
	s.items[item.Number] = item
	s.count(item, 1)
}

func (s *itemSet) remove(number int) {
	if item, known := s.items[number]; known {
		delete(s.items, number)
		s.count(item, -1)
	}
}

func (s *itemSet) count(item storedItem, sign int) {
	s.bytes += sign * item.size()
	if item.GaveUp {
		s.gaveUp += sign
		s.gaveUpBytes += sign * item.size()
	} else if item.Error != nil {
		s.failing += sign
	}
}

func (s *itemSet) sorted() []storedItem {
	return slices.SortedFunc(maps.Values(s.items), func(a, b storedItem) int { return a.Number - b.Number })
}

// firstErrors returns the errors of the first items that have failed for good.
func (s *itemSet) firstErrors() (errs [][]byte) {
	for _, item := range s.sorted() {
		if item.GaveUp && len(errs) < maxSweepErrors {
			errs = append(errs, item.Error)
		}
	}
	return errs
}

// A sweepChange is the content of a swept event: a checkpoint, or an operator's requests.
type sweepChange struct {
	Checkpoint *checkpoint        `cbor:"1,keyasint,omitempty"`
	Mark       sweepMark          `cbor:"2,keyasint"`           // set with Checkpoint
	Requests   map[int]itemAction `cbor:"3,keyasint,omitempty"` // by the item's number
	Retried    []int              `cbor:"4,keyasint,omitempty"` // the requests to retry that are carried out
}

// A sweepMark is what a swept event adds to its checkpoint.
type sweepMark struct {
	Serial    int    `cbor:"1,keyasint,omitempty"` // counts the checkpoints
	FirstPage string `cbor:"2,keyasint,omitempty"` // the steps that have stored the first and the latest
	Page      string `cbor:"3,keyasint,omitempty"`
	Skipped   int    `cbor:"4,keyasint,omitempty"`
}

// An itemAction is what an operator wants for an item. The values are stored, and the higher one wins.
type itemAction uint8

const (
	retryItem itemAction = iota + 1
	skipItem
)

var sweepChanges = ownCodec[sweepChange]()

func (c sweepChange) event(sweep string) *swept {
	data, err := sweepChanges.Append(nil, &c)
	if err != nil {
		panic(err) // it has only numbers, bytes and valid names
	}
	return &swept{Sweep: sweep, Change: data}
}

func (e *swept) change() (c sweepChange, err error) {
	_, err = sweepChanges.Decode(e.Change, &c)
	return c, err
}

// A sweepState is the sum of a sweep's changes. Its checkpoint has no lists.
type sweepState struct {
	checkpoint
	sweepMark
	itemSet
	requests map[int]itemAction
}

func (s *sweepState) complete() bool { return s.Exhausted && len(s.items) == s.gaveUp }

func (s *sweepState) addCheckpoint(c checkpoint) {
	for _, number := range c.Finished {
		s.remove(number)
		delete(s.requests, number)
	}
	for _, item := range c.Open {
		if old, known := s.items[item.Number]; known {
			item.Data, item.Identity, item.Began = old.Data, old.Identity, cmp.Or(item.Began, old.Began)
			if item.Error == nil {
				item.Error = old.Error
			}
		}
		s.put(item)
	}
	c.Open, c.Finished, c.Errors, c.Panicked, c.Paused = nil, nil, nil, false, false
	s.checkpoint = c
}

func (s *sweepState) add(c sweepChange) {
	if c.Checkpoint != nil {
		s.addCheckpoint(*c.Checkpoint)
		s.sweepMark = c.Mark
	}
	for _, number := range c.Retried {
		if s.requests[number] == retryItem {
			delete(s.requests, number)
		}
	}
	for number, action := range c.Requests {
		s.requests[number] = max(s.requests[number], action)
	}
}

// events returns the shortest log with this state.
func (s *sweepState) events(name string) (log []event) {
	part, bytes := s.checkpoint, 0
	for _, item := range s.sorted() {
		if bytes >= maxUnstoredBytes {
			log = append(log, sweepChange{Checkpoint: &checkpoint{Open: part.Open}}.event(name))
			part.Open, bytes = nil, 0
		}
		part.Open, bytes = append(part.Open, item), bytes+item.size()
	}
	return append(log, sweepChange{Checkpoint: &part, Mark: s.sweepMark}.event(name), sweepChange{Requests: s.requests}.event(name))
}

// sweepStates has the sweeps of a run's turn that have stored a swept event, by name.
type sweepStates map[string]*sweepState

func (h *history) addToSweep(e *swept) {
	if h.sweeps == nil {
		h.sweeps = sweepStates{}
	}
	s := cmp.Or(h.sweeps[e.Sweep], &sweepState{requests: map[int]itemAction{}})
	h.sweeps[e.Sweep] = s
	before := s.Taken + s.Succeeded + s.Failed
	c, _ := e.change() // it was checked before it was stored
	s.add(c)
	if page := h.open[s.Page]; page != nil {
		page.sweep = s
	}
	if s.Taken+s.Succeeded+s.Failed > before {
		h.executions.lost = 0
	}
}

func (all sweepStates) events() (log []event) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		log = append(log, all[name].events(name)...)
	}
	return log
}

// bytesWithout is at least the size of the events of all other sweeps.
func (all sweepStates) bytesWithout(name string) (bytes int) {
	const overhead, requestBytes = 600, 6
	for other, s := range all {
		if other != name {
			bytes += overhead + 4*len(other) + len(s.After) + s.bytes + requestBytes*len(s.requests)
		}
	}
	return bytes
}

// failingItems counts the items that are being retried by a page that has not ended.
func (h *history) failingItems() (count int) {
	for _, s := range h.sweeps {
		if h.open[s.Page] != nil {
			count += s.failing
		}
	}
	return count
}

// sweepWasStopped reports whether a page has been cancelled, or has given up on the source.
func (h *history) sweepWasStopped(name string) bool {
	number := 0
	for h.steps[pageName(name, number)].succeeded() {
		number++
	}
	return h.steps[pageName(name, number)].failed()
}

// resumes reports whether a step is a page whose next attempt goes on from a checkpoint.
func (all sweepStates) resumes(step string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), func(s *sweepState) bool { return s.Page == step })
}
