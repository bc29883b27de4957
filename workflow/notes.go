package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

const (
	maxNotes = 1000
	// noteValid is several scans for running runs, each of which renews the notes of this node's.
	noteValid = time.Minute
)

// notes has the runs on one node that do not get on for one reason, for /why.
type notes struct {
	problem, act string
	lasting      time.Duration // a note is shown once it has been renewed for so long
	valid        time.Duration // after its last renewal; noteValid if 0

	used atomic.Bool // false only if byID is empty, so that healthy runs take no lock

	mu    sync.Mutex
	byID  map[string]note
	swept time.Time
}

type note struct {
	since, renewed time.Time
	text           string
}

func (n *notes) note(id, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byID == nil {
		n.byID = map[string]note{}
	}
	old, known := n.byID[id]
	if !known || n.expired(old) {
		old.since = time.Now()
	}
	if !known && len(n.byID) >= maxNotes && time.Since(n.swept) > time.Second {
		n.sweep()
	}
	if known || len(n.byID) < maxNotes {
		n.byID[id] = note{old.since, time.Now(), text}
		n.used.Store(true)
	}
}

func (n *notes) sweep() {
	maps.DeleteFunc(n.byID, func(_ string, one note) bool { return n.expired(one) })
	n.swept = time.Now()
}

func (n *notes) expired(one note) bool { return time.Since(one.renewed) > cmp.Or(n.valid, noteValid) }

func (n *notes) shows(one note) bool {
	return !n.expired(one) && one.renewed.Sub(one.since) >= n.lasting
}

func (n *notes) forget(id string) {
	if !n.used.Load() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.byID, id)
	n.used.Store(len(n.byID) > 0)
}

func (n *notes) waits(workflow string) []troupe.Wait {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sweep()
	first, count := "", 0
	for id, one := range n.byID {
		if !n.shows(one) {
			continue
		}
		count++
		if first == "" || cmp.Or(one.since.Compare(n.byID[first].since), cmp.Compare(id, first)) < 0 {
			first = id
		}
	}
	if first == "" {
		return nil
	}
	return []troupe.Wait{{
		What: WaitWorkflow, Since: n.byID[first].since, Act: n.act,
		Why: fmt.Sprintf("workflow %q has %s %s; the first is %s: %s", workflow, countRuns(count, maxNotes, ""), n.problem,
			printable.Quote(first), printable.Text(n.byID[first].text)),
	}}
}

// waitsOf returns the notes of the runs that match.
func (n *notes) waitsOf(matches func(id string) bool) (waits []troupe.Wait) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, one := range n.byID {
		if matches(id) && n.shows(one) {
			waits = append(waits, troupe.Wait{What: WaitStalled, Since: one.since, Why: printable.Text(one.text), Act: n.act})
		}
	}
	return waits
}

// countRuns returns a text such as "2 stalled runs". limit is the highest count that is known.
func countRuns(count, limit int, adjective string) string {
	switch {
	case count == 1:
		return "1 " + adjective + "run"
	case count >= limit:
		return fmt.Sprint("at least ", count, " ", adjective, "runs")
	}
	return fmt.Sprint(count, " ", adjective, "runs")
}
