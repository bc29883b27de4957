package singleton

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/problems"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A Type declares a singleton. Name, Start and Protocol are required; the zero
// values of the other fields mean the defaults beside them. Role, Spread, and whether there is a Lease
// should be the same on all nodes. While they differ, a handoff may wait until the other nodes have left.
type Type[M any] struct {
	// Name of the singleton, the same on all nodes: letters, digits, - _ and dots.
	Name string
	// Start makes the instance's first behavior. In it, c.Name() is Name and c.Self()
	// the ref that leads to the instance wherever it is later.
	Start actor.Start[M]
	// StartLeased replaces Start for an instance that fences its writes. held returns the token and
	// whether the lease is still valid. It requires Lease.
	StartLeased func(c *actor.Ctx[M], held func() (store.Token, bool)) (actor.Behavior[M], error)
	// Protocol names the messages that the instance takes. Others are refused at
	// Tell, also on its own node.
	Protocol *wire.Protocol[M]

	// Role limits the instance to nodes that have it; the others only send. Default:
	// any node.
	Role string
	// Spread chooses the node by rendezvous hashing of Name, so singletons are distributed and may
	// move when a node joins. By default they all run on the oldest node.
	Spread bool

	// Stop is sent after the queued messages when the instance must end. The instance must then
	// call c.Stop. It need not be in Protocol. By default the instance is drained and stopped.
	Stop M
	// StopWithin is how long that may take. After half of it, the remaining backlog is set aside for
	// the successor, if there can be one; at its end the instance's context is cancelled. A leave
	// shortens it to fit the node's LeaveWithin. Default 10 s.
	StopWithin time.Duration

	// Lease has the instance hold the lease "singleton/CLUSTER/NAME" there. It starts
	// once that is held, and is stopped as soon as it is lost. Default: none.
	Lease store.Leases
	// LeaseTTL is how long the lease lasts without the store, and so how long others wait
	// for it after a crash. Default 10 s.
	LeaseTTL time.Duration

	// Buffer is how many messages may wait on this node for the instance. Beyond it Tell
	// fails with [actor.ErrFull]; as many again that were accepted before may come back
	// from an instance that has ended. Default 10,000.
	Buffer int
	// BufferBytes limits the encoded size of those messages in the same way. Default 256 MiB.
	BufferBytes int
	// Patience is how long a message may wait there. Default three downing margins, and at least 1 min.
	Patience time.Duration
	// Mailbox is how many messages may wait in the instance's mailbox. Default: the node's.
	Mailbox int
	// Options vary how the instance runs, such as [actor.Restart]. One that fails for good, or
	// stops itself, starts again in the same place: after 200 ms, and twice as long each
	// time, up to 30 s.
	Options []actor.Option

	// Retry is the longest interval between retries of a control message. Default 1 s.
	Retry time.Duration
}

const (
	defaultStopWithin  = 10 * time.Second
	defaultLeaseTTL    = 10 * time.Second
	defaultBuffer      = 10_000
	defaultBufferBytes = 256 << 20
	defaultPatience    = time.Minute
	defaultRetry       = time.Second
	closeWithin        = 5 * time.Second
)

var typeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// withDefaults fills in the defaults and reports all problems together.
func (t Type[M]) withDefaults() (Type[M], error) {
	err := t.validate()
	t.StopWithin = cmp.Or(t.StopWithin, defaultStopWithin)
	t.LeaseTTL = cmp.Or(t.LeaseTTL, defaultLeaseTTL)
	t.Buffer = cmp.Or(t.Buffer, defaultBuffer)
	t.BufferBytes = cmp.Or(t.BufferBytes, defaultBufferBytes)
	t.Retry = cmp.Or(t.Retry, defaultRetry)
	if t.Mailbox > 0 {
		t.Options = append(t.Options[:len(t.Options):len(t.Options)], actor.Mailbox(t.Mailbox))
	}
	return t, err
}

func (t Type[M]) validate() error {
	var found problems.List
	check := found.Check
	check(typeName.MatchString(t.Name), "Name %q: use 1 to 128 letters, digits, - _ and dots, a letter or digit first", t.Name)
	check(t.Start != nil || t.StartLeased != nil, "Start is nil: it makes the instance's behavior")
	check(t.Start == nil || t.StartLeased == nil, "Start and StartLeased are both set: use one")
	check(t.StartLeased == nil || t.Lease != nil, "StartLeased is set without Lease, so that there is no token: set Lease, or use Start")
	check(t.Protocol != nil, "Protocol is nil: it names the messages that travel; see wire.NewProtocol")
	check(t.LeaseTTL == 0 || t.Lease != nil, "LeaseTTL is %s without Lease: leave it out", t.LeaseTTL)
	notNegative := func(name string, d time.Duration) { check(d >= 0, "%s is %s: it must be positive", name, d) }
	notNegative("StopWithin", t.StopWithin)
	notNegative("LeaseTTL", t.LeaseTTL)
	notNegative("Patience", t.Patience)
	notNegative("Retry", t.Retry)
	check(t.Buffer >= 0, "Buffer is %d: it cannot be negative", t.Buffer)
	check(t.BufferBytes >= 0, "BufferBytes is %d: it cannot be negative", t.BufferBytes)
	check(t.Mailbox >= 0, "Mailbox is %d: it cannot be negative", t.Mailbox)
	return errors.Join(found...)
}

// stops tells whether the instance ends by a message of its own.
func (t Type[M]) stops() bool {
	return any(t.Stop) != nil && reflect.TypeFor[M]().Kind() == reflect.Interface
}

func (t Type[M]) isStop(m M) bool { return t.stops() && reflect.DeepEqual(any(m), any(t.Stop)) }

// agree is what all nodes must declare alike.
func (t Type[M]) agree() string {
	return fmt.Sprintf("role %.64q, spread %t, lease %t", t.Role, t.Spread, t.Lease != nil)
}
