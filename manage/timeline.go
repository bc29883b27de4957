package manage

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/sbr"
)

// A TimelineEntry is a membership change, a node's decision, an outage of the database or an operator's action.
type TimelineEntry struct {
	At      time.Time `json:"at"` // on the clock of the node that recorded it
	Text    string    `json:"text"`
	Warning bool      `json:"warning"`
	Removed string    `json:"removed,omitempty"` // the address of a removed member; with Warning, it did not leave
}

const (
	maxTimeline  = 200
	maxDecisions = 10
)

// A timeline keeps a node's latest events.
type timeline struct {
	mu        sync.Mutex
	changes   []TimelineEntry // which every node sees
	decisions []TimelineEntry // which only this node knows
	outages   []TimelineEntry
	absent    absences
}

// watchOutages records when the database stops and starts answering, also while no dashboard is open.
// It makes no query, and ends with the node.
func (t *timeline) watchOutages(n *troupe.Node) {
	var since time.Time // zero while the database answers
	jobs.Job{First: time.Nanosecond, Every: 2 * time.Second, ForCalls: true}.Run(n, func(*jobs.Pass) {
		found, _ := outage.Diagnosis(n.Store())
		if o := inbox.Of(n).Outage(); o != nil {
			found = append(found, outage.Wait(o.Err.Error(), "", o.Since))
		}
		var entry TimelineEntry
		self := n.ID().Address
		switch {
		case len(found) > 0 && since.IsZero():
			since = cmp.Or(found[0].Since, time.Now())
			entry = TimelineEntry{At: since, Text: fmt.Sprintf("%s has lost the database", self), Warning: true}
		case len(found) == 0 && !since.IsZero():
			entry = TimelineEntry{At: time.Now(), Text: fmt.Sprintf("%s has the database again, after %v", self, time.Since(since).Round(time.Second))}
			since = time.Time{}
		default:
			return
		}
		t.mu.Lock()
		t.outages = last(append(t.outages, entry), maxDecisions)
		t.mu.Unlock()
	})
}

func (t *timeline) record(v *troupe.View, e troupe.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.absent = t.absent.after(v, e, time.Now())
	if text, warning := describeChange(v, e); text != "" {
		entry := TimelineEntry{At: time.Now(), Text: text, Warning: warning}
		if removed, ok := e.(troupe.MemberRemoved); ok {
			entry.Removed = removed.Member.Address.String()
		}
		t.changes = last(append(t.changes, entry), maxTimeline)
	} else if text := describeDecision(e); text != "" {
		t.decisions = last(append(t.decisions, TimelineEntry{At: time.Now(), Text: fmt.Sprintf("%s %.1000s", v.Self.Address, text), Warning: true}), maxDecisions)
	}
}

// read returns the entries that every node has, and those that only this one has.
func (t *timeline) read() (changes, own []TimelineEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.changes), slices.Concat(t.decisions, t.outages)
}

func last[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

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

func describeDecision(e troupe.Event) string {
	switch e := e.(type) {
	case troupe.Downing:
		if d, ok := e.News.(sbr.Decision); ok {
			return "ran the split brain resolver: " + d.String()
		}
		return ""
	case troupe.CrashConfirmed:
		return fmt.Sprintf("confirmed the crash of %s with %d of %d votes", e.Suspect.Address, len(e.By), e.Members)
	case troupe.Stalled:
		return fmt.Sprintf("was paused for %v", e.By.Round(time.Millisecond))
	case troupe.JoinerRefused:
		return fmt.Sprintf("refused %s: %s", e.Joiner.Address, e.Text)
	default:
		return ""
	}
}
