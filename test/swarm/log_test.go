package swarm

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/index"
)

func (sim *simulation) logf(format string, args ...any) {
	if *verbose {
		fmt.Println(time.Now().UTC().Format("2 15:04:05.000000"), fmt.Sprintf(format, args...))
	}
}

// An event is a line of the history. Its subject is the ID of an order, a payment or the like, or empty for the cluster.
type event struct{ subject, text string }

func (sim *simulation) eventf(subject, format string, args ...any) {
	text := strings.TrimSpace(subject + " " + fmt.Sprintf(format, args...))
	sim.logf("%s", text)
	line := fmt.Sprintf("  day %s %.240s\n", time.Now().UTC().Format("2 15:04:05.000"), text)
	sim.locked(func() { sim.events = append(sim.events, event{subject, line}) })
}

// shortHistory returns the latest events of the cluster, and of the subjects that a problem names.
func shortHistory(events []event, problem string) (text string) {
	const linesPerSubject = 20
	shown := map[string]int{}
	for _, e := range slices.Backward(events) {
		if strings.Contains(problem, e.subject) && shown[e.subject] < linesPerSubject {
			shown[e.subject]++
			text = e.text + text
		}
	}
	return text
}

// A nodeLog is a node's log. It is enabled whether or not it prints, so that printing does not change a run.
type nodeLog struct {
	*simulation
	process *process
	attrs   []slog.Attr
}

func (nodeLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

func (j nodeLog) WithAttrs(more []slog.Attr) slog.Handler {
	j.attrs = slices.Concat(j.attrs, more)
	return j
}

func (j nodeLog) WithGroup(string) slog.Handler { return j }

func (j nodeLog) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "member evicted") {
		j.evicted.Store(time.Now().UnixNano())
	}
	if strings.HasPrefix(r.Message, "ring lease lost") {
		j.locked(func() { j.process.leasesLost = append(j.process.leasesLost, time.Now()) })
	}
	mayDiverge := !j.on[renames] && r.Message == "run stalled"
	restarts := r.Message == "actor failed"
	violates := strings.HasPrefix(r.Message, "invariant violated")
	if !*verbose && !restarts && !mayDiverge && !violates {
		return nil
	}
	text := r.Message
	for _, a := range slices.AppendSeq(slices.Clone(j.attrs), r.Attrs) {
		text += fmt.Sprintf(" %.300v", a)
	}
	if violates {
		j.failf("invariant: %s", text)
	}
	if mayDiverge && strings.Contains(text, "the replay has diverged") {
		j.failf("divergence: %s", text)
	}
	// An entity ends itself on purpose if its shard moves while it waits for the build of an index.
	if restarts && j.faultless() && j.ctx.Err() == nil && !strings.Contains(text, index.ErrDraining.Error()) {
		j.failf("restart: without a failure: %s", text)
	}
	j.logf("n%d %v %s", j.process.index, r.Level, strings.ReplaceAll(text, "\n", " "))
	return nil
}
