package actor

import (
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/layout"
)

// A Stage is the last known position of a request to an entity or singleton. It explains a
// timeout. It does not make a retry safe: see [AskError.SafeToRetry].
type Stage uint8

// The stages.
const (
	StageUnknown     Stage = iota // the recipient's node has not reported on the request
	StageQueued                   // waiting in a mailbox or buffer
	StageRunning                  // the handler has the request, or has stashed it
	StageNoReply                  // the handler has returned without replying
	StageUnreachable              // the recipient's node does not respond
)

// String describes the stage.
func (s Stage) String() string {
	names := [...]string{"unknown", "queued", "running", "no reply sent", "host unreachable"}
	if int(s) < len(names) {
		return names[s]
	}
	return names[StageUnknown]
}

// progress is the state of an ask that both its asker and its recipient update.
type progress struct {
	stage     atomic.Uint64           // the ask's number plus a Stage below StageUnreachable
	abandoned atomic.Uint64           // the ask's number plus one, once its context has ended
	asker     atomic.Pointer[monitor] // nil unless a managed actor asks
}

func (p *progress) tracking() *progress { return p }

// tracked is the part of an answerer that does not depend on the reply type.
type tracked interface {
	tracking() *progress
	// expired reports whether the deadline of a remote asker has passed.
	expired() bool
	// drop fails the ask if it is still open.
	drop(ask uint64, err error)
	// timeLimit returns the ask's deadline, or zero, and the time that was left of it when the ask arrived on this node.
	timeLimit(ask uint64) (deadline time.Time, limit time.Duration)
	// requeue records that an entity has begun the ask, and has left it to its next incarnation.
	requeue(ask uint64)
}

// A Tracker follows the ask in one message. It is extension API for packages that route messages.
// The zero Tracker stands for a message without an ask. All methods are safe for concurrent use.
type Tracker struct {
	to  tracked
	ask uint64
}

// Track returns the Tracker for the first [Reply] in m, a struct or a pointer to one.
func Track[M any](m M) Tracker { return track(m) }

func track(m any) Tracker {
	field := replyFields.Get(reflect.TypeOf(m), findReply)
	if field.track == nil {
		return Tracker{}
	}
	data := layout.Data(m)
	if data == nil {
		return Tracker{}
	}
	return field.track(*(*anyReply)(unsafe.Add(data, field.offset)))
}

// IsZero reports whether the message has no ask.
func (t Tracker) IsZero() bool { return t.to == nil }

// Stage returns the furthest stage recorded. An ask that has long ended is at StageNoReply.
func (t Tracker) Stage() Stage {
	if t.to == nil {
		return StageUnknown
	}
	return Stage(min(max(t.to.tracking().stage.Load(), t.ask)-t.ask, uint64(StageNoReply)))
}

// Started reports whether a handler has received the ask. A message that carries a started ask was
// stashed or forwarded, and may be the second half of work that has begun.
func (t Tracker) Started() bool { return t.Stage() >= StageRunning }

// Advance records that the ask has reached s, at most StageNoReply. Stages never go back.
func (t Tracker) Advance(s Stage) {
	if t.to == nil {
		return
	}
	stage, next := &t.to.tracking().stage, t.ask+uint64(min(s, StageNoReply))
	for old := stage.Load(); old < next && !stage.CompareAndSwap(old, next); {
		old = stage.Load()
	}
}

// Abandon records that the asker no longer waits.
func (t Tracker) Abandon() {
	if t.to != nil {
		t.to.tracking().abandoned.Store(t.ask + 1)
	}
}

// Abandoned reports whether the ask is known to have expired or been cancelled.
func (t Tracker) Abandoned() bool {
	return t.to != nil && (t.to.tracking().abandoned.Load() == t.ask+1 || t.to.expired())
}

// Skippable reports whether the ask was abandoned before any handler received it.
func (t Tracker) Skippable() bool { return t.Abandoned() && !t.Started() }

// remoteAsker stands for a managed actor on another node.
var remoteAsker monitor

// SetManagedAsker records that a managed actor on another node waits for the reply.
func (t Tracker) SetManagedAsker() {
	if t.to != nil {
		t.to.tracking().asker.Store(&remoteAsker)
	}
}

// Asker reports whether a managed actor (see [NewCell]) or one of its children made the ask, and
// whether that actor is known to be draining.
func (t Tracker) Asker() (managed, draining bool) {
	if t.to == nil {
		return false, false
	}
	m := t.to.tracking().asker.Load()
	return m != nil, m != nil && m.has(flagDraining)
}

func (*promise[R]) expired() bool { return false }

func (d *distant[R]) expired() bool {
	deadline, ok := d.deadlineOf(0)
	return ok && time.Until(deadline) <= 0
}

func (d *distant[R]) timeLimit(ask uint64) (time.Time, time.Duration) {
	deadline, _ := d.deadlineOf(ask)
	return deadline, time.Duration(ask)
}

func (p *promise[R]) requeue(ask uint64) { p.requeued.Store(ask) }

func (*distant[R]) requeue(uint64) {} // the receipt of a remote ask records that

func (d *distant[R]) drop(ask uint64, err error) { Reply[R]{d, ask}.drop(err) }

// anyReply has the memory layout of every Reply[R].
type anyReply struct {
	To  [2]unsafe.Pointer
	Ask uint64
}

// A replyField locates the Reply in a message type. track is nil if there is none.
type replyField struct {
	offset uintptr
	track  func(anyReply) Tracker
}

var replyFields layout.Cache[replyField]

func (Reply[R]) tracker() (reflect.Type, func(anyReply) Tracker) {
	return reflect.TypeFor[Reply[R]](), func(raw anyReply) Tracker {
		r := *(*Reply[R])(unsafe.Pointer(&raw))
		return Tracker{r.to, r.ask}
	}
}

func findReply(t reflect.Type) replyField {
	if t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return findReplyAt(t, 0)
}

func findReplyAt(t reflect.Type, offset uintptr) replyField {
	if t == nil || t.Kind() != reflect.Struct {
		return replyField{}
	}
	type reply interface {
		tracker() (reflect.Type, func(anyReply) Tracker)
	}
	if r, ok := reflect.Zero(t).Interface().(reply); ok && t.PkgPath() == replyType.PkgPath() {
		if exact, track := r.tracker(); exact == t { // not a struct that embeds a Reply
			return replyField{offset, track}
		}
	}
	for f := range t.Fields() {
		if found := findReplyAt(f.Type, offset+f.Offset); found.track != nil {
			return found
		}
	}
	return replyField{}
}
