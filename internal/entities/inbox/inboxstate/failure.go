package inboxstate

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

// A Failure describes a delivery that has ended with an error.
type Failure struct {
	Kind     Kind
	Obstacle Obstacle
	Text     string         // of the error
	Awaits   note.Recipient // the full inbox that the error names, if any
	Began    int64          // when the handler began, or 0 if it never did

	InvalidID   bool // no entity can have the recipient's ID
	StartStored bool // the stored note says that this delivery is under way; see [History.PlanLate]
	CanPostpone bool // false once the store has failed to change the due time of the reminder

	unwritten int // earlier failed attempts that the stored message lacks; [History.Fail] sets it
}

// A Kind is the entity's judgement of an error. It selects the limit that applies to the retries.
type Kind uint8

// The kinds of errors.
const (
	Unexpected Kind = iota // a panic or another likely bug
	Temporary              // something that the handler needs has an outage
	Permanent              // every attempt would end in the same way
)

// An Obstacle is a cause of failure that is not the message's fault. The message may wait for it to
// pass, without using attempts. Once it may wait no longer, its failures count like any others.
type Obstacle uint8

// The obstacles.
const (
	NoObstacle          Obstacle = iota
	Unavailable                  // the store, the codec or a schedule's time zone is unavailable
	Conflict                     // the handler's transaction was aborted in favor of other work
	OutdatedParticipant          // a node in the handler's transaction lacks a method
	OutdatedHost                 // this node lacks the message's method, but another member may have it
	UnknownMethod                // no member is known to have the method
	FullInbox                    // the handler has sent to a full inbox
	PossibleDeadlock             // likewise, and it is unknown whether that inbox waits for this one
	Deadlock                     // likewise, and that inbox waits for this one
)

// An Action is what becomes of a message that has failed.
type Action uint8

// The actions. After the first two, the message still blocks its inbox.
const (
	Retry      Action = iota // it has used an attempt, and is delivered again after a delay
	Wait                     // it is delivered again, and has used no attempt
	Postpone                 // it is a reminder, and gets a later due time in place of Retry or Wait
	DeadLetter               // it leaves the inbox
)

// A Decision is an [Action] with its parameters.
type Decision struct {
	Action Action
	// Delay precedes the next delivery. For Wait it can be 0, which leaves the pace to the [Machine].
	Delay time.Duration
	// Attempts and Note are the message's new values.
	Attempts int
	Note     note.Note
	// Write means that the new values must be stored. Postpone and DeadLetter always have it.
	Write bool
	// Verdict is the reason for DeadLetter.
	Verdict note.Verdict
}

const (
	// During an outage, every entity with a message fails again and again. So that this leaves the
	// database to the others, this many failures in a row are counted only in memory.
	maxUnwritten = 9

	// longestWait limits the delay between deliveries that use no attempt.
	longestWait = 10 * time.Second

	// From this age on, a message stores the full inbox for which it waits, so that other nodes can
	// find a deadlock. Most waits are shorter, and cost no write.
	storeWaitAfter = time.Minute

	// DeadlockAfter is the age from which a wait for a full inbox is checked for a deadlock.
	DeadlockAfter = time.Hour
)

// Decide returns what becomes of a message whose delivery has failed. m is the message as it was
// read, with its note, and is not changed. jitter is a random number in [0, 1).
//
// The decision's note never has an unfinished start, because the process has survived the delivery.
// If the start was stored, the decision is always written, or the next host would suspect a crash.
func Decide(m note.Decoded, f Failure, l Limits, now time.Time, jitter float64) Decision {
	age := now.Sub(time.UnixMicro(m.DueSince()))
	var d Decision
	if f.Obstacle.allowsWaiting(l, age) {
		d = wait(m, f, age, jitter)
	} else {
		d = useAttempt(m, f, l, age, jitter)
	}
	d.Note.Starts, d.Note.Node = 0, 0
	d.Note.Text, d.Note.Awaits = f.Text, f.Awaits
	d.Write = d.Write || f.StartStored
	if d.Action != DeadLetter && f.postpones(m) {
		d.Action, d.Write = Postpone, true
		d.Note.Scheduled = m.Scheduled()
	}
	return d
}

func (f Failure) postpones(m note.Decoded) bool { return m.Reminder != "" && f.CanPostpone }

// allowsWaiting reports whether a message of this age waits for the obstacle to pass.
func (o Obstacle) allowsWaiting(l Limits, age time.Duration) bool {
	switch o {
	case Unavailable, Conflict:
		return true
	case FullInbox: // the messages in that inbox have limits of their own, so it will have room
		return true
	case OutdatedHost, OutdatedParticipant:
		return l.AwaitsDeployment(age)
	case PossibleDeadlock:
		return age < l.outage
	default:
		return false
	}
}

// AbortsTransaction reports whether the obstacle is one for which transactions are routinely repeated.
func (o Obstacle) AbortsTransaction() bool { return o == Conflict || o == OutdatedParticipant }

// wait decides on a failure that uses no attempt. No count rises, so its delay grows with the age.
func wait(m note.Decoded, f Failure, age time.Duration, jitter float64) Decision {
	d := Decision{Action: Wait, Attempts: m.Attempts, Note: m.Note()}
	d.Write = age >= storeWaitAfter && f.Awaits != d.Note.Awaits

	// The Machine repeats a stalled round at least once a second. That is too often for one that
	// writes to the store or reads other inboxes.
	writes := d.Write || f.StartStored || f.postpones(m)
	searchesForDeadlock := age >= DeadlockAfter && f.Awaits != note.Recipient{}
	switch {
	case f.Obstacle.AbortsTransaction():
		d.Delay = ConflictDelay(age, jitter)
	case writes || searchesForDeadlock:
		d.Delay = min(max(age/4, time.Second), longestWait)
	}
	return d
}

// ConflictDelay returns the pause before an aborted transaction of this age runs again. It is short,
// because locks are held briefly, and random, so that the same transactions do not meet again.
func ConflictDelay(age time.Duration, jitter float64) time.Duration {
	return time.Millisecond + fraction(min(max(age/8, 10*time.Millisecond), 500*time.Millisecond), jitter)
}

func fraction(d time.Duration, f float64) time.Duration { return time.Duration(float64(d) * f) }

// useAttempt decides on a failure that counts.
func useAttempt(m note.Decoded, f Failure, l Limits, age time.Duration, jitter float64) Decision {
	d := Decision{Action: Retry, Attempts: m.Attempts + f.unwritten + 1, Note: m.Note(), Write: true}
	temporary := f.isTemporary(m)
	exempt := l.retryPeriod(temporary) > 0
	d.Note.Exempt += f.unwritten // only exempt attempts are left unwritten
	if exempt {
		d.Note.Exempt++
	}
	if f.Kind == Permanent || l.exhausted(temporary, d.Attempts, d.Note.Exempt, age) {
		d.Action, d.Verdict = DeadLetter, f.verdict(m, l)
		return d
	}
	d.Delay = retryDelay(d.Attempts)
	if exempt && d.Delay == LongestRetry {
		// Many entities may have met this outage at the same moment, so spread their retries. The
		// delay no longer depends on the count, so little is lost with a count that is only in memory.
		d.Delay -= fraction(d.Delay/5, jitter)
		d.Write = f.unwritten >= maxUnwritten || m.Reminder != ""
	}
	return d
}

// isTemporary reports whether a failure that counts is retried for as long as an outage.
func (f Failure) isTemporary(m note.Decoded) bool {
	switch f.Obstacle {
	case OutdatedHost, UnknownMethod:
		// After a rollback, the method returns with the next deployment. A repeating reminder need
		// not wait for that, because it has further occurrences.
		return m.Repeat == ""
	case PossibleDeadlock, Deadlock: // only giving the message up lets the inboxes go on
		return false
	default:
		return f.Kind == Temporary
	}
}

// verdict returns why a message is given up after this failure.
func (f Failure) verdict(m note.Decoded, l Limits) note.Verdict {
	switch {
	case f.Kind == Permanent || f.InvalidID:
		return note.Refused
	case f.isTemporary(m) && l.outage == 0:
		return note.Exhausted
	}
	return note.Unresolved
}
