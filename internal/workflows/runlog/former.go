package runlog

import (
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// This file has what a rewritten log remembers of the steps and compensations that it has dropped.
//
// Both events are stored as the Reset of a name that no step has. Release 0.13.0 would refuse a run
// with an unknown kind of event, but it ignores these.

const (
	formerPrefix = "troupe.former "
	waivedPrefix = "troupe.waived "
	unknownMark  = "unknown"

	kindInput StepKind = "input" // see History.FormerInput
)

// Former is the result that a step had before a restart dropped it.
//
// A restart stores one for each step whose outcome is unknown. Only that step's idempotency key keeps
// its effect from happening twice, so the code must still reach it. The restart also stores the
// results that have led to the step, because the repeated steps may lead correct code elsewhere.
type Former struct {
	Header
	Step          string
	Kind          StepKind
	Unknown       bool // it may have had an effect, which a step of another name would repeat
	Result, Error []byte
	Began         int64  // of KindNow
	Winner        int    // of a race or a select
	Codec         string // of a signal
	Keys          string // see Ended
	Empties       []byte // of an input; see Payload
	Version       int    // of the run at that time
	Set           int    // the key of its FormerSet in the history
}

// A FormerSet has the markers of one restart and the results that have led to them, by step name.
// Each restart has its own set, because the run may have taken another path before each of them.
type FormerSet map[string]*Former

// FormerOf returns the result of a step that has ended.
func (h *History) FormerOf(s *Step, unknown bool) *Former {
	end := s.End
	e := &Former{Step: s.Step, Kind: s.Kind, Unknown: unknown, Result: s.Result(), Error: end.Error, Began: end.Began, Winner: end.Winner, Keys: end.Keys}
	e.At, e.Version = end.At, h.Start.Version
	if s.Signal != nil {
		e.Codec = s.Signal.Codec
	}
	return e
}

// FormerInput returns the run's input as the Former of a name and a kind that no step has. A restart stores
// it beside its markers if it changes the input, which may lead correct code elsewhere too.
func (h *History) FormerInput() *Former {
	return &Former{Header: Header{At: h.Start.At}, Kind: kindInput, Result: h.Start.Input, Empties: h.Start.Empties}
}

// Input returns the input that has led to the set's markers, given the run's current one.
func (set FormerSet) Input(current Payload) Payload {
	if e := set[""]; e != nil && e.Kind == kindInput {
		return Payload{Input: e.Result, Empties: e.Empties}
	}
	return current
}

// HasFormer reports whether any set has the former result of a step.
func (h *History) HasFormer(name string) bool {
	for _, set := range h.Former {
		if set[name] != nil {
			return true
		}
	}
	return false
}

// AsStep returns the step with its former result, or nil unless it was of a kind. e may be nil.
func (e *Former) AsStep(kind StepKind) *Step {
	if e == nil || e.Kind != kind {
		return nil
	}
	end := &Ended{Began: e.Began, Result: e.Result, Error: e.Error, Winner: e.Winner, Keys: e.Keys}
	s := &Step{StepInfo: StepInfo{Step: e.Step, Kind: kind}, End: end, IsFormer: true}
	if kind == KindSignal && e.Error == nil {
		s.Signal = &Signalled{Value: e.Result, Codec: e.Codec}
	}
	return s
}

// Unsettled returns the sorted names of the steps that a restart has dropped with an unknown outcome,
// and that the run has not stored again.
func (h *History) Unsettled() (names []string) {
	for _, set := range h.Former {
		names = append(names, h.UnsettledIn(set)...)
	}
	sorting.Ascending(names)
	return names
}

// UnsettledIn is [History.Unsettled] for the markers of one set.
func (h *History) UnsettledIn(set FormerSet) (names []string) {
	for name, e := range set {
		if e.Unknown && h.Steps[name] == nil {
			names = append(names, name)
		}
	}
	sorting.Ascending(names)
	return names
}

// Waived means that a skip has given up a compensation which the run owed.
type Waived struct {
	Header
	Compensation string
	Always       bool // see Registered
}

// WaivedCompensations returns those that a skip has given up, and that the function has not registered
// again. They are in the order of their names.
func (h *History) WaivedCompensations() (all []*Registered) {
	for _, name := range sorting.Keys(h.Waived) {
		if h.Compensations[name] == nil {
			all = append(all, &Registered{Compensation: name, Always: h.Waived[name].Always})
		}
	}
	return all
}

func (h *History) addFormer(e *Former) {
	if h.Former == nil {
		h.Former = map[int]FormerSet{}
	}
	if h.Former[e.Set] == nil {
		h.Former[e.Set] = FormerSet{}
	}
	h.Former[e.Set][e.Step] = e
}

func (h *History) addWaived(e *Waived) {
	if h.Waived == nil {
		h.Waived = map[string]*Waived{}
	}
	h.Waived[e.Compensation] = e
}

func (e *Former) encode() StoredEvent {
	s := StoredEvent{
		Kind: "reset", Step: formerPrefix + e.Step, StepKind: e.Kind, Data: e.Result, Error: e.Error, Number: e.Set,
		Began: e.Began, Turn: e.Winner, Type: e.Codec, Entity: bytesOf(e.Keys), Due: int64(e.Version), Digest: e.Empties,
	}
	if e.Unknown {
		s.Name = unknownMark
	}
	return s
}

func (e *Waived) encode() StoredEvent {
	return StoredEvent{Kind: "reset", Step: waivedPrefix + e.Compensation, Undo: e.Always}
}

// reset decodes the three events that are stored with that kind.
func (s *StoredEvent) reset() Event {
	if step, isFormer := strings.CutPrefix(s.Step, formerPrefix); isFormer {
		return &Former{
			Step: step, Kind: s.StepKind, Unknown: s.Name == unknownMark, Result: s.Data, Error: s.Error, Set: s.Number,
			Began: s.Began, Winner: s.Turn, Codec: s.Type, Keys: string(s.Entity), Version: int(s.Due), Empties: s.Digest,
		}
	}
	if name, isWaived := strings.CutPrefix(s.Step, waivedPrefix); isWaived {
		return &Waived{Compensation: name, Always: s.Undo}
	}
	return &Reset{Step: s.Step, KeyChanges: s.Token, Repeats: s.Number, Detached: s.Undo, Whole: s.Clean, Strict: s.Name == strict}
}
