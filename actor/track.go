package actor

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/layout"
)

// A Stage is the last known position of a request to an entity or singleton. It explains a
// timeout. It does not make a retry safe: see [AskError.SafeToRetry].
type Stage uint8

// The stages.
const (
	StageUnknown     = Stage(askstate.StageUnknown)     // the recipient's node has not reported on the request
	StageQueued      = Stage(askstate.StageQueued)      // waiting in a mailbox or buffer
	StageRunning     = Stage(askstate.StageRunning)     // the handler has the request, or has stashed it
	StageNoReply     = Stage(askstate.StageNoReply)     // the handler has returned without replying
	StageUnreachable = Stage(askstate.StageUnreachable) // the recipient's node does not respond
)

// String describes the stage.
func (s Stage) String() string {
	names := [...]string{"unknown", "queued", "running", "no reply sent", "host unreachable"}
	if int(s) < len(names) {
		return names[s]
	}
	return names[StageUnknown]
}

// track returns the Tracker for the first [Reply] in m, a struct or a pointer to one.
func track(m any) askstate.Tracker {
	field := replyFields.Get(reflect.TypeOf(m), findReply)
	if field.track == nil {
		return askstate.Tracker{}
	}
	data := layout.Data(m)
	if data == nil {
		return askstate.Tracker{}
	}
	return field.in(data)
}

func (*promise[R]) Expired(time.Time) bool { return false }

func (p *promise[R]) Requeue(ask uint64) { p.requeued.Store(ask) }

// anyReply has the memory layout of every Reply[R].
type anyReply struct {
	To  [2]unsafe.Pointer
	Ask uint64
}

// A replyField locates the Reply in a message type. track is nil if there is none.
type replyField struct {
	offset uintptr
	track  func(anyReply) askstate.Tracker
}

func (f replyField) in(message unsafe.Pointer) askstate.Tracker {
	return f.track(*(*anyReply)(unsafe.Add(message, f.offset)))
}

var replyFields layout.Cache[replyField]

func (Reply[R]) tracker() (reflect.Type, func(anyReply) askstate.Tracker) {
	return reflect.TypeFor[Reply[R]](), func(raw anyReply) askstate.Tracker {
		r := *(*Reply[R])(unsafe.Pointer(&raw))
		return askstate.Tracker{To: r.to, Ask: r.ask}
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
		tracker() (reflect.Type, func(anyReply) askstate.Tracker)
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
