package report

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/sbr"
)

const (
	maxTimeline  = 200
	maxDecisions = 10
)

// A timeline keeps a node's latest events. Each list is bounded, and drops its oldest entries.
type timeline struct {
	mu        sync.Mutex
	changes   []adminjson.TimelineEntry // which every node sees
	decisions []adminjson.TimelineEntry // which only this node knows
	incidents []adminjson.TimelineEntry
	absent    absences
}

// record takes an event of the membership, and the view that includes it.
func (t *timeline) record(v *troupe.View, e troupe.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.absent = t.absent.after(v, e, time.Now())
	if text, warning := describeChange(v, e); text != "" {
		entry := adminjson.TimelineEntry{At: time.Now(), Text: text, Warning: warning}
		if removed, ok := e.(troupe.MemberRemoved); ok {
			entry.Removed = removed.Member.Address.String()
		}
		t.changes = last(append(t.changes, entry), maxTimeline)
	} else if text := describeDecision(e); text != "" {
		t.decisions = last(append(t.decisions, adminjson.TimelineEntry{At: time.Now(), Text: fmt.Sprintf("%s %.1000s", v.Self.Address, text), Warning: true}), maxDecisions)
	}
}

// read returns the entries that every node has, and those that only this one has.
func (t *timeline) read() (changes, own []adminjson.TimelineEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.changes), slices.Concat(t.decisions, t.incidents)
}

// describeChange returns the text for an event that all members see, or "" for any other.
func describeChange(v *troupe.View, e troupe.Event) (text string, warning bool) {
	switch e := e.(type) {
	case troupe.MemberChanged:
		return fmt.Sprintf("%s is %s", e.Member.Address, e.Member.Status), e.Member.Status == troupe.Down
	case troupe.MemberRemoved:
		switch {
		case e.Previous == troupe.Exiting:
			return fmt.Sprintf("%s has left", e.Member.Address), false
		case slices.Contains(v.Evicted, e.Member.ID):
			return fmt.Sprintf("%s was removed: it stopped answering and was evicted", e.Member.Address), true
		}
		return fmt.Sprintf("%s was removed without leaving", e.Member.Address), true
	case troupe.UnreachableMember:
		return fmt.Sprintf("%s is unreachable", e.Member.Address), e.Member.Status != troupe.Exiting
	case troupe.ReachableMember:
		return fmt.Sprintf("%s is reachable again", e.Member.Address), false
	case troupe.LeaderChanged:
		if e.Leader.IsZero() {
			return "the cluster has no leader", true
		}
		return fmt.Sprintf("%s is the leader", e.Leader.Address), false
	default:
		return "", false
	}
}

// describeDecision returns the text for an event that only this node sees, or "" for any other.
func describeDecision(e troupe.Event) string {
	switch e := e.(type) {
	case troupe.Downing:
		if d, ok := e.News.(sbr.Decision); ok {
			return "ran the split brain resolver: " + d.String()
		}
		return ""
	case troupe.Stalled:
		return fmt.Sprintf("was paused for %v", e.By.Round(time.Millisecond))
	case troupe.JoinerRefused:
		return fmt.Sprintf("refused %s: %s", e.Joiner.Address, e.Text)
	default:
		return ""
	}
}
