package workflow

import (
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A storedEvent is the form of every [event] in the store, in messages and in exports. Released nodes warn of
// fields that they do not know, and drop them in a compaction, so the kinds share these. The methods named encode
// say which field has what. No other file gives them a meaning.
type storedEvent struct {
	Kind     string        `cbor:"1,keyasint" json:"kind"`
	At       int64         `cbor:"2,keyasint" json:"at"`
	Step     string        `cbor:"3,keyasint,omitempty" json:"step,omitempty"`
	StepKind StepKind      `cbor:"4,keyasint,omitempty" json:"stepKind,omitempty"`
	Data     []byte        `cbor:"5,keyasint,omitempty" json:"data,omitempty"`
	Error    []byte        `cbor:"6,keyasint,omitempty" json:"error,omitempty"`
	Began    int64         `cbor:"7,keyasint,omitempty" json:"began,omitempty"`
	Due      int64         `cbor:"8,keyasint,omitempty" json:"due,omitempty"`
	Number   int           `cbor:"9,keyasint,omitempty" json:"number,omitempty"`
	Name     string        `cbor:"10,keyasint,omitempty" json:"name,omitempty"`
	Type     string        `cbor:"11,keyasint,omitempty" json:"type,omitempty"`
	Entity   []byte        `cbor:"12,keyasint,omitempty" json:"entity,omitempty"`
	Task     entity.TaskID `cbor:"13,keyasint,omitempty" json:"task,omitempty"`
	Undo     bool          `cbor:"14,keyasint,omitempty" json:"undo,omitempty"`
	Status   Status        `cbor:"15,keyasint,omitempty" json:"status,omitempty"`
	Metadata string        `cbor:"16,keyasint,omitempty" json:"-"`
	Token    uint64        `cbor:"17,keyasint,omitempty" json:"-"`
	Node     int64         `cbor:"18,keyasint,omitempty" json:"-"`
	Clean    bool          `cbor:"19,keyasint,omitempty" json:"-"`
	Turn     int           `cbor:"20,keyasint,omitempty" json:"turn,omitempty"`
	Digest   []byte        `cbor:"21,keyasint,omitempty" json:"digest,omitempty"`
	Caller   []byte        `cbor:"22,keyasint,omitempty" json:"caller,omitempty"`
	Empties  []byte        `cbor:"23,keyasint,omitempty" json:"-"`

	// Beside has the empties of a signal on its way. They are not encoded, so that a retry matches on every release.
	Beside []byte `cbor:"-" json:"-" empties:"Data"`
}

// detach has the effect of encoding and decoding: it copies the bytes, and replaces empty ones by nil.
func (s *storedEvent) detach() {
	for _, field := range [...]*[]byte{&s.Data, &s.Error, &s.Entity, &s.Digest, &s.Caller, &s.Empties} {
		*field = append([]byte(nil), *field...)
	}
	s.Beside = nil
}

// EqualsDecodedForm implements extension.ExactEvent, because [command.store] calls detach.
func (storedEvent) EqualsDecodedForm() {}

// An extendedEvent is stored under a name that release 0.3.0 lacks, so that it refuses to load the run.
type extendedEvent storedEvent

// A repeatEvent is the same for release 0.4.0.
type repeatEvent storedEvent

// A sweepEvent is the same for release 0.5.0.
type sweepEvent storedEvent

const sweptKind = "swept"

func encodeEvent(e event) storedEvent {
	s := e.encode()
	s.At = e.head().At
	return s
}

func encodeEvents(events []event) []storedEvent {
	stored := make([]storedEvent, len(events))
	for i, e := range events {
		stored[i] = encodeEvent(e)
	}
	return stored
}

func decodeEvent(s storedEvent) event {
	e := s.decode()
	e.head().At = s.At
	return e
}

// clone returns a copy that has the same place in the history.
func clone(e event) event {
	copied := decodeEvent(encodeEvent(e))
	*copied.head() = *e.head()
	return copied
}

func (s *storedEvent) decode() event {
	switch s.Kind {
	case "started":
		return new(s.start())
	case "continued":
		return &continued{s.start()}
	case "signalled":
		return &signalled{Name: s.Name, Value: s.Data, Codec: s.Type, Receipt: s.Token, Inherited: s.Number}
	case "cancelled":
		return &cancelled{Error: s.Error, ByParent: s.Undo}
	case "failing":
		return &failing{Error: s.Error, Causes: splitDigests(s.Data), Dependents: splitDigests(s.Entity), Certainty: certainty(s.Number)}
	case "stalled":
		return &stalled{Error: s.Error, Complete: s.Clean}
	case "retried":
		return new(retried)
	case "finished":
		return &finished{Status: s.Status, Result: s.Data, Error: s.Error}
	case "progressed":
		return &progressed{Value: s.Data}
	case "attached":
		if s.Clean {
			return &queued{childStart: s.childStart()}
		}
		return &attached{parent: s.parent()}
	case "detached":
		return &detached{parent: s.parent()}
	case "kept":
		return new(kept)
	case "woken":
		return new(woken)
	case "claimed":
		return &claimed{Claim: work.Claim{Token: s.Token, Node: s.Node}, WriteAhead: s.Clean}
	case "writeAhead":
		return new(writeAhead)
	case "released":
		return s.released()
	case "suspended":
		return new(suspended)
	case "began":
		return s.began()
	case "retrying":
		return &retrying{
			stepInfo: s.stepInfo(), Began: s.Began, Attempt: s.Number, Due: s.Due, Error: s.Error, Listed: s.Clean, Unstorable: s.Status == Stalled,
		}
	case "cancelling":
		return &cancelling{stepInfo: s.stepInfo()}
	case "ended":
		return s.ended()
	case "returned":
		return &returned{Step: s.Step}
	case "registered":
		return &registered{Compensation: s.Step, Always: s.Undo}
	case "reset":
		return &reset{Step: s.Step, KeyChanges: s.Token, Repeats: s.Number, Detached: s.Undo, Whole: s.Clean, Strict: s.Name == strict}
	case sweptKind:
		return &swept{Sweep: s.Name, Change: s.Data}
	case "streamed":
		return &streamed{Stream: s.Name, Step: s.Step, Turn: s.Turn, Attempt: s.Number, Claim: s.Token, Writer: s.Node}
	}
	return &unknown{stored: *s}
}

// firstInput marks a start that has the input of the first turn, which may be empty.
const firstInput = "first input"

func (s *storedEvent) start() started {
	e := started{
		payload: payload{s.Data, s.Empties}, Version: s.Number, Deadline: s.Due, KeyScope: s.Token, Generation: s.Node, HadParent: s.Undo,
		Caller: s.Caller, Metadata: s.Metadata, Turn: s.Turn, FirstStart: s.Began, Digest: s.Digest, Repeats: s.Clean,
		TookSignals: s.StepKind == KindSignal,
	}
	if s.Name == firstInput {
		e.First = &payload{s.Error, s.Entity}
	}
	return e
}

func (e *started) encode() storedEvent {
	s := storedEvent{
		Kind: "started", Data: e.Input, Empties: e.Empties, Number: e.Version, Due: e.Deadline, Token: e.KeyScope, Node: e.Generation,
		Undo: e.HadParent, Caller: e.Caller, Metadata: e.Metadata, Turn: e.Turn, Began: e.FirstStart, Digest: e.Digest, Clean: e.Repeats,
	}
	if e.TookSignals {
		s.StepKind = KindSignal
	}
	if e.First != nil {
		s.Name, s.Error, s.Entity = firstInput, e.First.Input, e.First.Empties
	}
	return s
}

func (e *continued) encode() storedEvent {
	s := e.started.encode()
	s.Kind = "continued"
	return s
}

func (e *signalled) encode() storedEvent {
	return storedEvent{Kind: "signalled", Name: e.Name, Data: e.Value, Type: e.Codec, Token: e.Receipt, Number: e.Inherited}
}

func (e *cancelled) encode() storedEvent {
	return storedEvent{Kind: "cancelled", Error: e.Error, Undo: e.ByParent}
}

func (e *failing) encode() storedEvent {
	return storedEvent{Kind: "failing", Error: e.Error, Data: joinDigests(e.Causes), Entity: joinDigests(e.Dependents), Number: int(e.Certainty)}
}

func joinDigests(digests []stepDigest) (data []byte) {
	for _, d := range digests {
		data = append(data, d[:]...)
	}
	return data
}

func splitDigests(data []byte) (digests []stepDigest) {
	const size = len(stepDigest{})
	for ; len(data) >= size; data = data[size:] {
		digests = append(digests, stepDigest(data))
	}
	return digests
}

func (e *stalled) encode() storedEvent {
	return storedEvent{Kind: "stalled", Status: Stalled, Error: e.Error, Clean: e.Complete}
}

func (*retried) encode() storedEvent { return storedEvent{Kind: "retried"} }

func (e *finished) encode() storedEvent {
	return storedEvent{Kind: "finished", Status: e.Status, Data: e.Result, Error: e.Error}
}

func (e *progressed) encode() storedEvent { return storedEvent{Kind: "progressed", Data: e.Value} }

func (e *unknown) encode() storedEvent { return e.stored }

func (s *storedEvent) parent() parent {
	return parent{Type: s.Type, ID: string(s.Entity), Step: s.Step, Started: s.Began, Repeats: s.Number, Task: s.Task, Method: s.Name, Caller: s.Caller}
}

func (p *parent) encodeAs(kind string) storedEvent {
	return storedEvent{Kind: kind, Type: p.Type, Entity: bytesOf(p.ID), Step: p.Step, Began: p.Started, Number: p.Repeats, Task: p.Task, Name: p.Method, Caller: p.Caller}
}

func (e *attached) encode() storedEvent { return e.encodeAs("attached") }

func (s *storedEvent) childStart() childStart {
	return childStart{parent: s.parent(), payload: payload{s.Data, s.Empties}, Again: s.Undo, Whole: s.Token == 1, Supersedes: s.Due}
}

func (e *queued) encode() storedEvent {
	s := e.encodeAs("attached")
	s.Clean, s.Data, s.Empties, s.Undo, s.Due = true, e.Input, e.Empties, e.Again, e.Supersedes
	if e.Whole {
		s.Token = 1
	}
	return s
}

// request returns the message for a child. Release 0.4.0 stores its Parent as it is.
func (r *childStart) request() startRequest {
	parent := r.encodeAs("attached")
	parent.Due = r.Supersedes
	return startRequest{Input: r.Input, Empties: r.Empties, Parent: &parent, Again: r.Again, Whole: r.Whole}
}

// childStart decodes a request that has a Parent.
func (r *startRequest) childStart() childStart {
	return childStart{parent: r.Parent.parent(), payload: payload{r.Input, r.Empties}, Again: r.Again, Whole: r.Whole, Supersedes: r.Parent.Due}
}

func (e *detached) encode() storedEvent { return e.encodeAs("detached") }

func (*kept) encode() storedEvent { return storedEvent{Kind: "kept"} }

func (*woken) encode() storedEvent { return storedEvent{Kind: "woken"} }

func (e *claimed) encode() storedEvent {
	return storedEvent{Kind: "claimed", Token: e.Claim.Token, Node: e.Claim.Node, Clean: e.WriteAhead}
}

func (*writeAhead) encode() storedEvent { return storedEvent{Kind: "writeAhead"} }

func (s *storedEvent) released() event {
	if s.Name == "" {
		return &released{Complete: s.Clean}
	}
	return &parked{Limit: s.Name, Step: s.Step, Since: s.Began, Unsure: s.Undo}
}

func (e *released) encode() storedEvent { return storedEvent{Kind: "released", Clean: e.Complete} }

// encode returns what release 0.3.0 takes for a complete release.
func (e *parked) encode() storedEvent {
	return storedEvent{Kind: "released", Clean: true, Name: e.Limit, Step: e.Step, Began: e.Since, Undo: e.Unsure}
}

func (*suspended) encode() storedEvent { return storedEvent{Kind: "suspended"} }

func (s *storedEvent) stepInfo() stepInfo {
	return stepInfo{Step: s.Step, Kind: s.StepKind, Compensating: s.Undo, Interruptible: s.Token == 1, ItemLength: int(s.Node)}
}

func (i *stepInfo) encodeAs(kind string) storedEvent {
	s := storedEvent{Kind: kind, Step: i.Step, StepKind: i.Kind, Undo: i.Compensating, Node: int64(i.ItemLength)}
	if i.Interruptible {
		s.Token = 1
	}
	return s
}

func (s *storedEvent) began() *began {
	e := &began{stepInfo: s.stepInfo(), Due: s.Due}
	if s.StepKind.request() {
		e.Call = call{Type: s.Type, ID: string(s.Entity), Method: s.Name, Arg: s.Data, Task: s.Task, Repeats: s.Number}
	} else {
		e.Signal = s.Name
	}
	return e
}

func (e *began) encode() storedEvent {
	s := e.encodeAs("began")
	s.Due, s.Name = e.Due, e.Signal
	if e.Kind == KindStep {
		s.Began = e.At // release 0.4.0 counts RetryFor from there
	}
	if e.Kind.request() {
		c := &e.Call
		s.Type, s.Entity, s.Name, s.Data, s.Task, s.Number = c.Type, bytesOf(c.ID), c.Method, c.Arg, c.Task, c.Repeats
	}
	return s
}

func (e *retrying) encode() storedEvent {
	s := e.encodeAs("retrying")
	s.Began, s.Number, s.Due, s.Error, s.Clean = e.Began, e.Attempt, e.Due, e.Error, e.Listed
	if e.Unstorable {
		s.Status = Stalled
	}
	return s
}

func (e *cancelling) encode() storedEvent { return e.encodeAs("cancelling") }

func (s *storedEvent) ended() *ended {
	e := &ended{stepInfo: s.stepInfo(), Began: s.Began, Result: s.Data, Error: s.Error, Permanent: s.Clean, Decided: s.Due, Signal: s.Name, Task: s.Task}
	*e.number() = s.Number
	e.Reused = s.Turn != 0
	return e
}

func (e *ended) encode() storedEvent {
	s := e.encodeAs("ended")
	s.Began, s.Data, s.Error, s.Clean, s.Due, s.Name, s.Task = e.Began, e.Result, e.Error, e.Permanent, e.Decided, e.Signal, e.Task
	s.Number = *e.number()
	if e.Reused {
		s.Turn = 1
	}
	return s
}

// number returns the field that is stored as Number.
func (e *ended) number() *int {
	switch e.Kind {
	case KindRace, KindSelect:
		return &e.Winner
	case KindSignal:
		return &e.SignalIndex
	default:
		return &e.Attempt
	}
}

func (e *returned) encode() storedEvent { return storedEvent{Kind: "returned", Step: e.Step} }

func (e *registered) encode() storedEvent {
	return storedEvent{Kind: "registered", Step: e.Compensation, Undo: e.Always}
}

const strict = "strict"

func (e *reset) encode() storedEvent {
	s := storedEvent{Kind: "reset", Step: e.Step, Token: e.KeyChanges, Number: e.Repeats, Undo: e.Detached, Clean: e.Whole}
	if e.Strict {
		s.Name = strict
	}
	return s
}

func (e *streamed) encode() storedEvent {
	return storedEvent{Kind: "streamed", Name: e.Stream, Step: e.Step, Turn: e.Turn, Number: e.Attempt, Token: e.Claim, Node: e.Writer}
}

func (e *swept) encode() storedEvent {
	return storedEvent{Kind: sweptKind, Name: e.Sweep, Data: e.Change}
}

// bytesOf returns nil for "", which is then left out.
func bytesOf(s string) []byte {
	if s == "" {
		return nil
	}
	return []byte(s)
}

// A signalMessage is a signal on its way to a run.
type signalMessage struct {
	Name           string
	Value, Empties []byte
	Codec          string // that has encrypted Value, or ""
	Postponed      int64  // since when it waits for room, or 0
}

func (s *storedEvent) signal() signalMessage {
	return signalMessage{Name: s.Name, Value: s.Data, Empties: s.Beside, Codec: s.Type, Postponed: s.Began}
}

func (m signalMessage) encode() storedEvent {
	return storedEvent{Name: m.Name, Data: m.Value, Beside: m.Empties, Type: m.Codec, Began: m.Postponed}
}

// A childResult is the end of a child on its way to a parent.
type childResult struct {
	Step          string
	Started       int64 // as in the parent that has waited
	Repeats       int   // the same, or -1 if a child on release 0.4.0 has not said
	Result, Error []byte
	Reused        bool // the child had finished before the request
}

func (s *storedEvent) childResult() childResult {
	return childResult{Step: s.Step, Started: s.Began, Repeats: s.Number - 1, Result: s.Data, Error: s.Error, Reused: s.Clean}
}

func (r childResult) encode() storedEvent {
	return storedEvent{Step: r.Step, Began: r.Started, Number: r.Repeats + 1, Data: r.Result, Error: r.Error, Clean: r.Reused}
}

// extended reports whether release 0.3.0 would execute a run with this event wrongly.
func (s *storedEvent) extended() bool {
	switch s.Kind {
	case "started":
		return s.Turn > 0 || s.Due != 0
	case "continued", "returned", "streamed":
		return true
	case "attached":
		return s.Task != ""
	case "signalled":
		return s.Type != ""
	case "registered":
		return s.Undo
	case "reset":
		return s.Token != 0 || s.Clean
	default:
		return s.Status == Terminated || s.StepKind == KindSelect || s.StepKind == KindDetach
	}
}

// needsRepeats reports whether release 0.4.0 would repeat a child wrongly for a run with this event.
func (s *storedEvent) needsRepeats() bool {
	switch s.Kind {
	case "started", "continued", "attached":
		return s.Clean
	default:
		return s.Kind == "reset" && s.Name == strict
	}
}

// size is at least the length of the encoded event.
func (s *storedEvent) size() int {
	return 200 + len(s.Step) + len(s.Data) + len(s.Error) + len(s.Name) + len(s.Type) + len(s.Entity) + len(s.Metadata) + len(s.Caller) + len(s.Empties)
}

// pageBytes keeps a page of events within the limit of a reply. A page has at least one.
const pageBytes = entity.MaxTaskData

func page(events []storedEvent) []storedEvent {
	bytes := 0
	for i := range events {
		bytes += events[i].size()
		if i > 0 && bytes > pageBytes {
			return events[:i]
		}
	}
	return events
}
