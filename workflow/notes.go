package workflow

import (
	"fmt"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/printable"
)

const (
	maxNotes = 1000
	// noteValid is several scans for running runs, each of which renews the notes of this node's.
	noteValid = time.Minute
)

// notes has the runs on one node that do not execute for one reason, for /why.
type notes struct {
	problem, act string

	mu   sync.Mutex
	byID map[string]note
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
	if !known {
		old.since = time.Now()
	}
	if known || len(n.byID) < maxNotes {
		n.byID[id] = note{old.since, time.Now(), text}
	}
}

func (n *notes) forget(id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.byID, id)
}

func (n *notes) waits(workflow string) []troupe.Wait {
	n.mu.Lock()
	defer n.mu.Unlock()
	first := ""
	for id, one := range n.byID {
		if time.Since(one.renewed) > noteValid {
			delete(n.byID, id)
		} else if first == "" || one.since.Before(n.byID[first].since) || one.since.Equal(n.byID[first].since) && id < first {
			first = id
		}
	}
	if first == "" {
		return nil
	}
	return []troupe.Wait{{
		What: WaitWorkflow, Since: n.byID[first].since, Act: n.act,
		Why: fmt.Sprintf("workflow %q has %s %s; the first is %s: %s", workflow, countRuns(len(n.byID), maxNotes, ""), n.problem,
			printable.Quote(first), printable.Text(n.byID[first].text)),
	}}
}

// waitsOf returns the notes of the runs that match.
func (n *notes) waitsOf(matches func(id string) bool) (waits []troupe.Wait) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, one := range n.byID {
		if matches(id) && time.Since(one.renewed) <= noteValid {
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
