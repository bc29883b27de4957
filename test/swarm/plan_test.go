package swarm

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/sbr"
)

const (
	accounts      = 6                // the even ones are Stored, and the odd ones EventSourced
	tickets       = 4                // the first two are never deleted by a method
	loadDuration  = 24 * time.Second // requests and faults begin within this time
	expiry        = 12 * time.Second
	maxAge        = 700 * time.Millisecond
	permitsPerKey = 2
	totalPermits  = 3
	fewAttempts   = 3

	probeTakes = 1500 * time.Millisecond
)

const (
	tickEvery   = 5 * time.Second
	tickAccount = "z" // logs the scheduled runs
)

var (
	allFeatures = strings.Fields(`txn unique messages reminders timers tasks requests nested limits streams flows control signals
		sweeps schedule projection watch cache live room tickets flaky passivate ring tight hot cipher sequences trips sql`)
	allFaults = strings.Fields(`crash crashAtWrite crashAll leave deploy move partition oneWay freeze reset slowNet
		outage nodeOutage failover lostReply lostRequest lateWrite slowStore codecOutage codecBlips overload atStep atCommit
		split isolation absence callbacks`)
	gracefulFaults = []string{"leave", "deploy", "move"}
)

// relayed is the mode in which links pass through the database. A network's faults then hit a node's connection to it.
const relayed = "relay"

// large is the mode with ten to twelve nodes, which start with mixed versions and publish them.
const large = "large"

const (
	renames = "renames" // the option of a lifetime whose releases rename steps
	token   = "the-token-of-the-operator"
)

// A plan is all that a seed decides. Sequences and trips also record what their clients have seen.
type plan struct {
	seed          uint64
	on            map[string]bool // features and faults
	nodes, shards int
	stopsAll      bool // all nodes are killed for a pause, whatever the faults
	options       typeOptions
	ops           []*op
	faults        []fault
	sequences     []*sequence
	trips         []*trip
	effects       map[string]*effect
	jobs          map[string]*job
	flows         map[string]*flow
	random        *rand.Rand
}

// typeOptions are the options of the types that vary with the seed.
type typeOptions struct {
	changes, sourcedTallies, atMostOnce bool
	snapshotEvery, keepEvents           int

	spreadSingleton, leasedSingleton bool

	placement         placement.Strategy // nil for the default, as is downing
	downing           sbr.Strategy
	noFastFailover    bool // the resolver then decides on a single silent node too
	projectionWorkers int
	admits            bool // accounts have a function for OnConnect
	shortTimeouts     bool // of attempts and batches, so that more faults outlast them
}

// An op is a client's request.
type op struct {
	at      time.Duration
	kind    string
	node    int           // that gets the first attempt
	n       int           // selects the account, the ticket or the room
	takes   time.Duration // the timeout, or how long a connection stays
	effect  *effect
	flow    *flow
	booking *booking
}

// A fault is one planned failure or operation on the cluster.
type fault struct {
	at, lasts time.Duration
	kind      string
	node      int
	n         int // a random number that selects the details
}

// An effect is an entry in an account's log. Its edges cause further effects, each through another feature.
type effect struct {
	id        string
	at        int // the account
	txn       bool
	v2        bool // it uses a method that only the second version of the program has
	fail      bool // it does everything, and then returns an error
	flaky     int  // its first execution panics (1) or fails temporarily (2)
	slow      time.Duration
	balance   int
	name      string // a key of a unique index
	contended bool   // other effects want its name or seat too
	swap      bool   // it exchanges names with its caller in the transaction
	overlaps  bool   // it makes the calls of its transaction from several goroutines
	finds     bool   // as a participant, it looks for its caller in an index
	cancels   *edge
	ticket    *booking
	next      []*edge
	group     *effect // the one with which it commits
	repeats   bool    // a restart of its run may apply it again
}

type booking struct {
	ID, Seat   string
	Drop, Task bool
}

// An edge is the way in which one effect causes the next.
type edge struct {
	via       string // the feature; "join" is a call within a transaction
	delay     time.Duration
	to        *effect // for a task, a request and an awaited run, the method that gets the result
	callee    *effect
	job       *job
	flow      *flow
	handled   bool // the callee fails, and the caller ignores that
	keyed     bool
	canceller *effect
}

// A job is the function of a task or a step.
type job struct {
	id     string
	takes  time.Duration
	fails  int
	key    string // of the limit
	stream bool
	effect *effect // called with the job's idempotency key

	alwaysFails bool // its task ends with an error after fewAttempts, or panics if fails is set
}

// A flow is the plan of one workflow run.
type flow struct {
	id      string
	steps   []*step
	fail    bool   // its last step fails once
	control string // what an operator does to it
	after   time.Duration
}

type step struct {
	kind    string
	delay   time.Duration
	effects []*effect
	jobs    []*job
	flow    *flow
}

func (p *plan) enabled(among []string) []string {
	return slices.DeleteFunc(slices.Clone(among), func(f string) bool { return !p.on[f] })
}

// graceful reports whether nothing may be lost, not even in memory.
func (p *plan) graceful() bool {
	return !p.stopsAll && len(p.enabled(allFaults)) == len(p.enabled(gracefulFaults))
}

// faultless reports whether, in addition, no method fails by chance and no queue is full.
func (p *plan) faultless() bool { return p.graceful() && !p.on["flaky"] && !p.on["tight"] }

// undoable returns the effects that a step's compensation takes back.
func (s *step) undoable() (all []*effect) {
	if s.kind == "call" {
		all = s.effects
	}
	for _, j := range s.jobs {
		if j.effect != nil {
			all = append(all, j.effect)
		}
	}
	if s.flow != nil {
		for _, inner := range s.flow.steps {
			all = append(all, inner.undoable()...)
		}
	}
	return all
}

// rejected reports whether a group is always rejected, and whether it may be.
func (a *effect) rejected() (always, maybe bool) {
	always, maybe = a.fail, a.fail || a.contended
	for _, e := range a.next {
		if e.via == "join" && !e.handled {
			must, may := e.to.rejected()
			always, maybe = always || must, maybe || may
		}
	}
	return always, maybe
}

// flowsOf visits the runs that are no children.
func flowsOf(a *effect, f *flow, visit func(*flow)) {
	if f != nil {
		visit(f)
	}
	for i := 0; a != nil && i < len(a.next); i++ {
		flowsOf(a.next[i].to, a.next[i].flow, visit)
		flowsOf(a.next[i].callee, nil, visit)
	}
}
