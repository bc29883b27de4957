// Package faulty injects faults into the calls of a store. A [Store] forwards them through an [Injector].
//
// A [Database] is a memory store with latency and seeded faults, for troupetest.Explore and the whole-system
// simulation. Use it in virtual time.
package faulty

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store"
)

// An Access is a kind of call. Each includes the later ones.
type Access int

// The kinds of call.
const (
	Read Access = iota
	Write
	Commit
	Transaction

	exchange Access = -1 // a write that no kind includes
)

// A Fault strikes one call in five while it lasts. An Outage strikes all.
type Fault string

// PerWrite is the cost of a write while the database is [Full].
const PerWrite = 60 * time.Millisecond

// The faults.
const (
	Slow        Fault = "slowStore"
	Full        Fault = "full" // each write of a commit takes PerWrite
	Outage      Fault = "outage"
	LostRequest Fault = "lostRequest"
	LostReply   Fault = "lostReply"
	LateWrite   Fault = "lateWrite" // it fails, and is carried out up to 10 s later
)

// A Trap is a fault of one call.
type Trap struct {
	Of    *Conn // nil for any
	At    Access
	Skip  int // calls that pass first
	Until time.Time
	Loss  Fault // LostRequest, LostReply or LateWrite
	Kills bool
}

// A Database is shared by the processes of a simulation. Set its fields before the first call.
type Database struct {
	*store.Memory      // without faults
	Hangs         bool // an outage gives no answer, instead of an error
	Persists      bool // a write whose context ends on the way is still carried out
	Count         func(what string)
	Observer      Observer

	failovers atomic.Int64

	mu     sync.Mutex
	random *rand.Rand
	until  map[Fault]time.Time
	trap   Trap
	late   time.Time // of the last late write
}

// New returns an empty database.
func New(seed uint64) *Database {
	return &Database{Memory: store.NewMemory(), Hangs: seed%3 == 0, Count: func(string) {}, Observer: noObserver{}, random: rand.New(rand.NewPCG(seed, 3)), until: map[Fault]time.Time{}}
}

func (d *Database) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// Begin starts a fault.
func (d *Database) Begin(f Fault, until time.Time) { d.locked(func() { d.until[f] = until }) }

// Set replaces the trap.
func (d *Database) Set(t Trap) { d.locked(func() { d.trap = t }) }

// Disarm removes the trap. It returns the time by which the late writes so far are carried out.
func (d *Database) Disarm() (quiet time.Time) {
	d.locked(func() { d.trap, quiet = Trap{}, d.late })
	return quiet
}

// Failover is an [Outage] in which the calls in flight get no answer, whether or not they were carried out.
func (d *Database) Failover(until time.Time) {
	d.failovers.Add(1)
	d.Begin(Outage, until)
}

// The callers of these methods hold the mutex.

func (d *Database) strikes(f Fault) bool {
	return time.Now().Before(d.until[f]) && d.random.IntN(5) == 0
}

func (d *Database) upTo(most time.Duration) time.Duration {
	return 1 + time.Duration(d.random.Int64N(int64(most)))
}

func (d *Database) spring(c *Conn, a Access) (_ Trap, sprung bool) {
	t := &d.trap
	if a < t.At || t.Of != nil && t.Of != c || !time.Now().Before(t.Until) {
		return Trap{}, false
	}
	t.Skip--
	return *t, t.Skip == -1
}
