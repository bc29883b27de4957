package shutdown

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Progress tracks the current shutdown phase and its pending tasks.
type Progress struct {
	mu           sync.Mutex
	phase        string // empty: none runs
	since, until time.Time
	tasks        []string // in the order of their start
}

// Begin ends the phase that runs, if one does, and begins the next, with its tasks.
func (p *Progress) Begin(phase string, within time.Duration, tasks ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = time.Now()
	p.phase, p.until, p.tasks = phase, p.since.Add(within), slices.Clone(tasks)
}

// Done takes a task off the list of a phase. One that was left behind may be done
// when its phase is over.
func (p *Progress) Done(phase, task string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.tasks, task); i >= 0 && p.phase == phase {
		p.tasks = slices.Delete(p.tasks, i, i+1)
	}
}

// State tells which phase runs, since when, until when, and what it waits for.
func (p *Progress) State() (phase string, since, until time.Time, tasks []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.phase, p.since, p.until, slices.Clone(p.tasks)
}

// Waits tells what a node that ends waits for.
func (p *Progress) Waits() []member.Wait {
	phase, since, until, tasks := p.State()
	if phase == "" {
		return nil
	}
	why := "this node ends; phase: " + phase
	if len(tasks) > 0 {
		why += ", waiting for " + strings.Join(tasks, ", ")
	}
	return []member.Wait{{What: member.WaitLeave, Why: why, Since: since, Until: until}}
}

// progressEvery is how often a phase that goes on is named in the log.
const progressEvery = 5 * time.Second

// Watch names, until stop is closed, the phase that goes on and what it waits for.
func (p *Progress) Watch(log *slog.Logger, stop <-chan struct{}) {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			phase, since, until, tasks := p.State()
			log.Warn("this node is still ending", slog.String("phase", phase), slog.String("waits_for", strings.Join(tasks, ", ")),
				slog.Duration("for", time.Since(since)), slog.Duration("limit", until.Sub(since)))
		}
	}
}
