package handoff_test

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/handoff"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// The known answers for the stages are checked in package coordinator. These tests cover the timers.

var (
	host, sender = member.ID{UID: 1}, member.ID{UID: 2}
	attempt      = protocol.Epoch{Term: 1, N: 7}
)

func at(seconds int) time.Time { return time.Unix(int64(seconds), 0) }

func begin() *handoff.Handoff {
	timeouts := handoff.Timeouts{Retry: 2 * time.Second, Ack: 5 * time.Second, Stop: time.Minute}
	return handoff.Begin(at(0), protocol.Move{Host: host, Next: attempt}, []member.ID{host, sender}, timeouts)
}

func TestAnUnansweredAnnouncementIsRepeatedUntilItTimesOut(t *testing.T) {
	h := begin()
	var got []handoff.Action
	for second := 1; second <= 5; second++ {
		got = append(got, h.Tick(at(second)))
	}
	want := []handoff.Action{handoff.Nothing, handoff.AnnounceAgain, handoff.Nothing, handoff.AnnounceAgain, handoff.AcksTimedOut}
	if !slices.Equal(got, want) {
		t.Errorf("the actions are %v, want %v", got, want)
	}
}

func TestOnlyAcknowledgementsOfThisAttemptCount(t *testing.T) {
	h := begin()
	h.Ack(at(1), host, protocol.Ack{Next: attempt})
	afterOutdated := h.Ack(at(1), sender, protocol.Ack{Next: protocol.Epoch{Term: 1, N: 6}})
	afterCurrent := h.Ack(at(1), sender, protocol.Ack{Next: attempt, Marked: true})
	if afterOutdated || !afterCurrent {
		t.Errorf("the host must stop: %v after an outdated acknowledgement, and %v after the last one", afterOutdated, afterCurrent)
	}
	if from := h.StopCommand(protocol.Header{}).From; !slices.Equal(from, []member.ID{sender}) {
		t.Errorf("the host waits for the markers of %v, want only %v", from, sender)
	}
}

func TestASlowHostIsReportedOnceAndStillAwaited(t *testing.T) {
	h := begin()
	h.Force(at(5))
	got := []bool{h.BecameSlow(at(64)), h.BecameSlow(at(65)), h.BecameSlow(at(66))}
	if want := []bool{false, true, false}; !slices.Equal(got, want) {
		t.Errorf("it became slow: %v, want %v", got, want)
	}
	if action := h.Tick(at(66)); action != handoff.StopAgain {
		t.Errorf("the action is %v, want StopAgain", action)
	}
}
