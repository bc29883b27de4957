package entity

import (
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/sandbox"
	"github.com/troupe-go/troupe/entity/internal/spec"
)

// A Sandbox runs entities for unit tests, on a memory store and without a node or a network. It has encoding, recovery,
// deduplication, timers, durable messages, reminders, tasks and watches, and works in testing/synctest. A method that
// changes event-sourced state without Emit fails, and so does a view that changes any state.
type Sandbox struct {
	bridge //lint:ignore U1000 extension.Open uses it

	handle spec.Handle // of a *sandbox.Sandbox
}

// NewStrictSandbox returns an empty Sandbox that behaves as a node does. It passivates an entity that has been idle for 2 minutes, or for
// the Idle given to [Join], and refuses an empty ID and an invalid name of a type. The caller must call Close.
//
// It also compares each entity's state in memory with the stored one, at the latest in Close, and logs a warning that names a field that differs.
//
//go:noinline
func NewStrictSandbox() *Sandbox { return &Sandbox{handle: spec.Hide(sandbox.New())} }

// In is [Type.Join] for a Sandbox.
func (t *Type[S]) In(s *Sandbox) (*Client[S], error) {
	c, err := (*definition)(t).in(s)
	return (*Client[S])(c), err
}

//go:noinline
func (t *definition) in(s *Sandbox) (*client, error) {
	c, err := revealSandbox(s).Join(revealType(t), hosting.DefaultIdle)
	return hideClient(c), err
}

// Component makes a Sandbox a [Host].
//
//go:noinline
func (s *Sandbox) Component(key any, create func() any) any {
	return revealSandbox(s).Node().Component(key, create)
}

// A DeadLetter is a message in a [Sandbox] that has failed and that no caller waited for.
type DeadLetter struct {
	To       string // type/ID
	Method   string
	Attempts int
	Error    string
}

// DeadLetters returns the durable messages, reminders and task results that were given up, followed
// by the first 10,000 plain sends and timers whose method failed.
//
//go:noinline
func (s *Sandbox) DeadLetters() (all []DeadLetter) {
	for _, letter := range revealSandbox(s).DeadLetters() {
		all = append(all, DeadLetter(letter))
	}
	return all
}

// Restart stops all entities and discards their queued messages. The next call to an entity
// recovers it from the store. Running tasks and watches go on.
//
//go:noinline
func (s *Sandbox) Restart() { revealSandbox(s).Restart() }

// Close stops all entities. Call it once.
//
//go:noinline
func (s *Sandbox) Close() { revealSandbox(s).Close() }
