// Package markertime names the due times of markers.
//
// A marker is a reminder that only records a fact about its entity, such as "this task has work in
// progress" or "this run has failed". It is due in the year 9000, so the inbox never delivers it.
// Tasks and workflows use markers instead of tables of their own, because a reminder commits together
// with its entity's change, and every store has an index of reminders by due time.
//
// Each entity type has a range of due times, with one microsecond for each [Kind]. A scan of one due
// time therefore lists the entities of one type with one kind of marker, oldest first. Two types can
// share a time, so a reader must still compare the type.
//
// These times are stored, and must not change.
package markertime

import (
	"hash/crc32"
	"time"
)

// First is the earliest due time of any marker, in Unix microseconds: the start of the year 9000 in
// UTC. Every message that is meant to be delivered is due before it.
const First int64 = 221_845_392_000_000_000

// Never returns [First] as a time. It is the due time of the markers that are found by their names
// alone, such as that of a request whose caller still waits, and of a wait without a deadline.
func Never() time.Time { return time.UnixMicro(First).UTC() }

// A Kind says what a marker records. Its value is the offset of the marker's due time within the
// range of its entity type, in microseconds.
type Kind int64

// The kinds of marker. Those from InProgress to Failing are in the order of runlog.Markers.
const (
	InProgress Kind = iota // a running workflow, a task with work to do, or an entity with live connections
	Waiting
	Stalled
	Succeeded
	Failed
	Cancelled
	Terminated
	Failing // a run with a step that is being retried; it has the marker of its status too

	Restarted Kind = 15 // a restart or a retry of a run
)

// Of returns the due time of an entity type's markers of one kind. It is after [Never].
func Of(typ string, k Kind) time.Time { return time.UnixMicro(start(typ) + int64(k)).UTC() }

// KindAt is the inverse of [Of], for a due time in Unix microseconds. If that is not the time of one of
// the type's markers, the result equals none of the declared kinds.
func KindAt(typ string, due int64) Kind { return Kind(due - start(typ)) }

// start returns the first time of a type's range, which its checksum places up to 72 minutes after First.
func start(typ string) int64 { return First + 1 + int64(crc32.ChecksumIEEE([]byte(typ))) }
