package inboxstate

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A State is what an inbox is doing on this node. These are all the transitions:
//
//	Waiting                 Hold                   Held
//	Held                    Release                Waiting
//	Waiting                 Next starts a round    Delivering
//	AwaitingRetry           Next starts a round    Retrying
//	Delivering, Retrying    Finish, Blocked        AwaitingRetry
//	Delivering, Retrying    Finish, other results  Waiting
//	Waiting, AwaitingRetry  Next returns Close     Closed
//
// Retries have their own states because they have their own quotas. Failing entities, whose handlers
// may hang, must not take all the memory and workers of the healthy ones.
type State uint8

// The states.
const (
	Waiting       State = iota // for a message to be due, or for the pause after a stalled round to end
	Held                       // the sender of its only message is doing that message's work itself
	Delivering                 // a round is running, or waits for a worker
	AwaitingRetry              // a message has failed, and blocks the inbox until its next delivery
	Retrying                   // like Delivering, for the round that follows AwaitingRetry
	Closed                     // nothing is due soon; a later message gets a new Machine
)

// A Machine is the state of one entity's inbox on one node. The zero value is Waiting, with nothing
// due. Its caller serializes the calls, and follows each event with [Machine.Next].
//
// It keeps these invariants:
//
//  1. At most one round runs at a time. Two rounds would read and deliver the same messages.
//  2. A wake-up is answered by a read that starts after it, since an earlier read may have missed
//     its message. Only a node that stops, or a time beyond the horizon, leaves it to the scan.
//  3. No wake-up, call or copy of a message shortens the delay after a failure. Otherwise traffic
//     would use up the attempts of a failing message.
//  4. A copy of a message replaces a read only if no read is due, so it overtakes nothing.
//  5. Only the running round uses the [History].
type Machine struct {
	state     State
	due       int64 // when the inbox must next be read
	notBefore int64 // the end of the delay after the last round
	stalls    int   // consecutive rounds without progress
	problem   error // see Problem
	forwards  bool  // see Forward
	history   History
}

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Problem returns the error that keeps the inbox from making progress, if one is known.
func (m *Machine) Problem() error { return m.problem }

// History lends the machine's history to the round that [Machine.Next] has just started. No other
// method touches it, so that round needs no lock for it until it calls [Machine.Finish].
func (m *Machine) History() *History { return &m.history }

// Wake asks for a read at a time. It reports whether that is earlier than the one already planned.
func (m *Machine) Wake(due int64) (earlier bool) {
	planned := m.due
	m.due = Earliest(planned, due)
	return m.due != planned
}

// Forward makes this node responsible for waking the entity's owner, should that be another node.
// It is for the sender of a message. A wake-up from another node is not forwarded, because two nodes
// that take each other for the owner would pass it back and forth.
func (m *Machine) Forward() { m.forwards = true }

// IsDelayed reports whether the delay after a failed or stalled round is still running.
func (m *Machine) IsDelayed(now int64) bool { return m.notBefore > now }

// IsDue reports whether a message is waiting, apart from those of a first delivery that is under way.
func (m *Machine) IsDue(now int64) bool {
	return m.state == Held || m.state == Retrying || m.due != Never && m.due <= now
}

// TimerFired ends a [Sleep]. The delay is then over, even if the wall clock was set back meanwhile.
func (m *Machine) TimerFired() { m.notBefore = 0 }

// Hold keeps a new Machine from starting rounds. It still remembers wake-ups.
func (m *Machine) Hold() { m.state = Held }

// Release ends the state Held.
func (m *Machine) Release() { m.state = Waiting }

// Conditions are what [Machine.Next] must know about its node.
type Conditions struct {
	Now      int64
	Horizon  int64 // a later message gets no timer, because a scan will find it in time
	Stopping bool  // the node is ending
	// HasCopy means that the sender has supplied a copy of the inbox's first message. Every Command
	// other than Stay uses the copy up: it is either delivered or replaced by a read.
	HasCopy bool
	// RetryPause is positive while the quota of retries is in use. A retry then waits at least so long.
	RetryPause time.Duration
}

// A Command tells the caller of [Machine.Next] what to do.
type Command uint8

// The commands. Each but Stay cancels the timer of an earlier Sleep.
const (
	Stay        Command = iota // do nothing
	Read                       // start a round that reads the inbox
	DeliverCopy                // start a round that delivers the copy without a read
	Sleep                      // call TimerFired after the returned time
	Close                      // forget the Machine
)

// Next starts a round if one is due and allowed, and otherwise says how to wait for it.
func (m *Machine) Next(c Conditions) (_ Command, sleep time.Duration) {
	if m.state != Waiting && m.state != AwaitingRetry {
		return Stay, 0
	}
	if c.HasCopy {
		readIsDue := m.due != Never && m.due <= c.Now
		if !readIsDue && !m.IsDelayed(c.Now) && !c.Stopping {
			m.startRound()
			return DeliverCopy, 0
		}
		m.due = AtOnce // the message is also in the store
	}
	if m.due == Never || m.due > c.Horizon || c.Stopping {
		m.state = Closed
		return Close, 0
	}
	if m.state == AwaitingRetry && c.RetryPause > 0 {
		m.notBefore = max(m.notBefore, c.Now+c.RetryPause.Microseconds())
	}
	if start := max(m.due, m.notBefore); start > c.Now {
		return Sleep, time.Duration(start-c.Now) * time.Microsecond
	}
	m.due = Never // the read finds the messages of all wake-ups so far, or their next due time
	m.startRound()
	return Read, 0
}

func (m *Machine) startRound() {
	if m.state == AwaitingRetry {
		m.state = Retrying
	} else {
		m.state = Delivering
	}
}

// A Result says how a round has ended.
type Result uint8

// The results.
const (
	Advanced Result = iota // nothing keeps the next round from starting when it is due
	Blocked                // a message has failed, and the inbox waits for its next delivery
	Stalled                // nothing was achieved, for example because the store or the entity was unavailable
	NoOwner                // like Stalled, because the entity's shard has no known owner
	Moved                  // another node owns the entity
)

// An Outcome is a [Result] with its parameters.
type Outcome struct {
	Result  Result
	Next    int64         // with Advanced, when the next message is due
	Delay   time.Duration // with Blocked, the time until the next delivery
	Problem error         // what has gone wrong, if that is known
}

// The pause after a stalled round doubles between these. Most stalls, such as a handoff, are brief.
const (
	firstStall   = 2 * time.Millisecond
	longestStall = time.Second
)

// Finish ends the running round. It reports whether the caller must wake the entity's new owner.
func (m *Machine) Finish(o Outcome, now int64) (wakeOwner bool) {
	stalls, problem := m.stalls, m.problem
	m.state, m.notBefore, m.stalls, m.problem = Waiting, now, 0, o.Problem
	switch o.Result {
	case Moved:
		return m.forwards
	case Advanced:
		m.due = Earliest(m.due, o.Next)
	case Blocked:
		m.state, m.due = AwaitingRetry, AtOnce
		m.notBefore += (o.Delay + time.Microsecond - 1).Microseconds() // rounded up, or the next round would be early
	case Stalled, NoOwner:
		m.due, m.stalls = AtOnce, stalls+1
		m.notBefore += timing.Backoff(stalls, firstStall, longestStall).Microseconds()
		if o.Problem == nil {
			m.problem = problem
		}
	}
	if o.Result != NoOwner { // a former host wakes its successor, which would otherwise wait for a scan
		m.Forward()
	}
	return false
}
