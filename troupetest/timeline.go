package troupetest

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

const (
	maxEntries = 20_000 // ordinary ones
	maxShown   = 40
)

// A timeline has what has happened in a run.
type timeline struct {
	mu      sync.Mutex
	began   time.Time
	entries []entry
	closed  bool
}

type entry struct {
	at     time.Duration
	weight weight
	text   string
}

// A weight says how much an entry is worth showing.
type weight int

const (
	routine weight = iota
	notable        // a warning, or what the scenario has logged
	crucial        // a fault or a failure
)

func (l *timeline) add(w weight, format string, args ...any) {
	text := printable.Text(fmt.Sprintf(format, args...))
	if w == crucial {
		text = fmt.Sprintf(format, args...) // an assertion may have several lines
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed && (w == crucial || len(l.entries) < maxEntries) {
		l.entries = append(l.entries, entry{time.Since(l.began), w, text})
	}
}

// close leaves out the end of the nodes.
func (l *timeline) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
}

// summary shows the entries that are nearest to a fault or a failure.
func (l *timeline) summary() string {
	distance, order := make([]int, len(l.entries)), make([]int, len(l.entries))
	since := len(l.entries)
	for i, e := range l.entries {
		since++
		if e.weight == crucial {
			since = 0
		}
		distance[i], order[i] = since, i
	}
	for i := len(distance) - 2; i >= 0; i-- {
		distance[i] = min(distance[i], distance[i+1]+2)
	}
	rank := func(i int) int {
		return distance[i] * [...]int{routine: 10, notable: 1, crucial: 0}[l.entries[i].weight]
	}
	sorting.Stable(order, func(i, j int) int { return rank(i) - rank(j) })
	var text strings.Builder
	next := 0
	for _, i := range slices.Sorted(slices.Values(order[:min(len(order), maxShown)])) {
		if i > next {
			fmt.Fprintf(&text, "%10s (%d more)\n", "", i-next)
		}
		fmt.Fprintf(&text, "%8.3fs  %s\n", l.entries[i].at.Seconds(), l.entries[i].text)
		next = i + 1
	}
	return text.String()
}

// A warningLog adds the warnings about entity types to a timeline. Those about the cluster only repeat the faults.
type warningLog struct {
	process *process
	attrs   []slog.Attr
}

func (warningLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (w warningLog) WithGroup(string) slog.Handler { return w }

func (w warningLog) WithAttrs(more []slog.Attr) slog.Handler {
	return warningLog{w.process, slices.Concat(w.attrs, more)}
}

func (w warningLog) Handle(_ context.Context, r slog.Record) error {
	if failure := w.failure(r); failure != "" && !w.process.conn.Dead.Load() {
		w.process.of.abort("on node %d, %s", w.process.index, failure)
	}
	attrs := slices.DeleteFunc(slices.AppendSeq(slices.Clone(w.attrs), r.Attrs), func(a slog.Attr) bool { return a.Key == "node" || a.Key == "stack" })
	text := fmt.Sprint(r.Message, " ", attrs)
	aboutType := slices.ContainsFunc(attrs, func(a slog.Attr) bool {
		return slices.Contains([]string{"type", "entity", "actor", "workflow", "task", "to"}, a.Key)
	})
	if aboutType && !strings.Contains(text, "injected") {
		w.process.note(notable, "warns: %.240s", text)
	}
	return nil
}

// failure describes a panic, or the rejection of a send or a timer, which no caller sees. Otherwise it returns "".
func (w warningLog) failure(r slog.Record) string {
	text, fails := r.Message, strings.Contains(r.Message, "panic")
	for _, a := range slices.AppendSeq(slices.Clone(w.attrs), r.Attrs) {
		err, _ := a.Value.Any().(error)
		rejected := err != nil && r.Message == "one-way call failed" && w.process.hooks.Rejected(err)
		hasStack := a.Key == "stack" && a.Value.String() != ""
		text, fails = fmt.Sprintf("%s\n%.3000v", text, a), fails || rejected || hasStack
	}
	if !fails {
		return ""
	}
	return text
}

// A verdict is a testing.TB that fails only one run.
type verdict struct {
	testing.TB
	timeline *timeline
	failed   atomic.Bool
}

func (v *verdict) Fail()                           { v.failed.Store(true) }
func (v *verdict) Failed() bool                    { return v.failed.Load() }
func (v *verdict) Log(args ...any)                 { v.Logf("%s", spaced(args)) }
func (v *verdict) Error(args ...any)               { v.Errorf("%s", spaced(args)) }
func (v *verdict) Fatal(args ...any)               { v.Fatalf("%s", spaced(args)) }
func (v *verdict) Logf(format string, args ...any) { v.timeline.add(notable, "log: "+format, args...) }

func (v *verdict) Errorf(format string, args ...any) {
	v.timeline.add(crucial, "FAILURE: "+format, args...)
	v.Fail()
}

func (v *verdict) Fatalf(format string, args ...any) {
	v.Errorf(format, args...)
	v.FailNow()
}

func (v *verdict) FailNow() {
	v.Fail()
	runtime.Goexit()
}

func spaced(args []any) string { return strings.TrimSuffix(fmt.Sprintln(args...), "\n") }
