package actor

import (
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A messageType is what the cells of one system share that have the message type M. It implements
// cell.Typed, and so is how their cores call them.
type messageType[M any] struct {
	// These never change.
	system    *System
	roundtrip func(any) (any, error) // Config.Roundtrip
	plain     cell.Kind              // of the cells without options
	mayBeAsk  bool                   // an M may contain a Reply
	concrete  reflect.Type           // M, or nil if that is an interface
	reply     replyField             // of an M that is a struct; otherwise zero

	chunks  chunkPool[M]
	answers atomic.Pointer[any] // the *promisePool of the first type of reply that was asked for, or nil
}

// messageTypeOf returns the system's messageType for M.
func messageTypeOf[M any](s *System) *messageType[M] {
	return shared(s, func() *messageType[M] {
		t := &messageType[M]{system: s, roundtrip: s.roundtrip, mayBeAsk: mayContainReply(reflect.TypeFor[M]())}
		if m := reflect.TypeFor[M](); m.Kind() != reflect.Interface {
			t.concrete, t.reply = m, findReplyAt(m, 0)
		}
		convert := converter[M](func(c *cell.Core) controls[M] { return c.Handle.(*Cell[M]) })
		t.plain = cell.Kind{Runtime: s.runtime, Typed: t, Controls: convert, Mailbox: s.mailbox, Stash: defaultStash}
		return t
	})
}

func mayContainReply(t reflect.Type) bool {
	return t.Kind() == reflect.Interface || findReply(t).track != nil
}

// typeOf and track save a large message the copy that its conversion to an interface would make.
func (t *messageType[M]) typeOf(m *M) reflect.Type {
	if t.concrete != nil {
		return t.concrete
	}
	return reflect.TypeOf(*m)
}

func (t *messageType[M]) track(m *M) askstate.Tracker {
	if t.reply.track != nil {
		return t.reply.in(unsafe.Pointer(m))
	}
	return track(*m)
}

func (*messageType[M]) Run(c *cell.Core) (again bool) { return (*runner[M])(c.Handle.(*Cell[M])).run() }

func (*messageType[M]) HasMessagesLocked(c *cell.Core) bool {
	typed := c.Handle.(*Cell[M])
	return typed.mailbox.first != nil || typed.taken != nil
}

func (*messageType[M]) IncarnationLocked(c *cell.Core) *cell.Incarnation {
	return &c.Handle.(*Cell[M]).ctx.base
}

func (*messageType[M]) WakeLoopLocked(c *cell.Core) {
	wake.Signal(c.Handle.(*Cell[M]).extras.loop.wake)
}

func (*messageType[M]) Address(c *cell.Core) string {
	if self := c.Handle.(*Cell[M]).owner.self; !self.IsZero() {
		return self.String()
	}
	return ""
}

// shared returns the system's only T, and constructs it on first use.
func shared[T any](s *System, construct func() *T) *T {
	key := reflect.TypeFor[T]()
	if v, ok := s.types.Load(key); ok {
		return v.(*T)
	}
	v, _ := s.types.LoadOrStore(key, construct())
	return v.(*T)
}
