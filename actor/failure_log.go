package actor

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cause"
)

// errStoreUnknown equals store.ErrUnknown, which this package cannot import.
const errStoreUnknown = Error("store: outcome unknown")

const (
	// failurePeriod is the time in which the lines of one cause are limited.
	failurePeriod = 10 * time.Second
	// maxFailureLines bounds the lines of all current periods, and so the causes that are remembered.
	maxFailureLines = 4096
	// panicLines is how many panics of handlers may be logged for one cause in a period. Each has its own message and trace.
	panicLines = 100
	// actorLines is how many actors that are not entities may be logged for one cause in a period.
	actorLines = 10
	// maxOthers bounds the further actors that a summary names.
	maxOthers = 100
)

// A failureLog throttles the log of failed actors by their cause, because one cause, such as a database outage or an unknown
// event, can fail every entity of a type. The failures that it leaves out are summarized in one line at the end of their period.
type failureLog struct {
	mu      sync.Mutex
	periods map[uint64]*causePeriod // by the hash of the cause
	lines   int                     // of all those periods

	summarizing sync.Mutex // lets flush wait for a summary that is being written
}

// A causePeriod has the recent failures with one cause.
type causePeriod struct {
	timer  *time.Timer
	logged []string // the actor of each line
	last   failure  // of those that were left out
	left   int      // their number
	others []string // the actors of the earlier ones, up to maxOthers
}

// A failure is the end of an actor's incarnation.
type failure struct {
	ctx                          context.Context
	log                          *slog.Logger
	path, name                   string // of the actor
	err                          error
	isEntity, handling, restarts bool
}

// write logs the failure, and that it stands for more.
func (f failure) write(more int, others []string) {
	log := f.log.With(slog.Int("more", more))
	if len(others) > 0 {
		log = log.With(slog.Any("others", others))
	}
	log.ErrorContext(f.ctx, "actor failed", attributes(f.err)...)
}

func (l *failureLog) report(f failure) {
	p, isPanic := errors.AsType[*panicked](f.err)
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(f.cause(p)))
	if l.admit(hash.Sum64(), f, isPanic && f.handling) {
		f.write(0, nil)
	}
}

// admit reports whether a failure gets its own line, and otherwise keeps it for the summary.
func (l *failureLog) admit(cause uint64, f failure, handlerPanicked bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isFlood := l.lines >= maxFailureLines
	if isFlood && l.periods[cause] == nil {
		cause = 0 // all further causes count as one
	}
	p := l.periods[cause]
	if p == nil {
		p = l.begin(cause)
	} else if isFlood || !p.hasLineFor(f, handlerPanicked) {
		p.leaveOut(f)
		return false
	}
	p.logged, l.lines = append(p.logged, f.path), l.lines+1
	return true
}

// hasLineFor reports whether a further failure is logged at once. An entity starts again with its next message, whereas another
// actor may be gone for good, so a few of those are each logged.
func (p *causePeriod) hasLineFor(f failure, handlerPanicked bool) bool {
	if handlerPanicked {
		return len(p.logged) < panicLines
	}
	return !f.isEntity && len(p.logged) < actorLines && !slices.Contains(p.logged, f.path)
}

func (p *causePeriod) leaveOut(f failure) {
	if p.left > 0 && p.last.path != f.path && len(p.others) < maxOthers && !slices.Contains(p.others, p.last.path) {
		p.others = append(p.others, p.last.path)
	}
	p.last, p.left = f, p.left+1
}

// begin starts a period. The caller holds mu.
func (l *failureLog) begin(cause uint64) *causePeriod {
	p := &causePeriod{timer: time.AfterFunc(failurePeriod, func() { l.end(cause) })}
	if l.periods == nil {
		l.periods = map[uint64]*causePeriod{}
	}
	l.periods[cause] = p
	return p
}

// end ends the period of a cause. Its summary is the first line of the next period, so a lasting cause gets one line in each.
func (l *failureLog) end(cause uint64) {
	l.summarizing.Lock()
	defer l.summarizing.Unlock()
	l.mu.Lock()
	p := l.periods[cause]
	if p != nil { // otherwise flush was first
		delete(l.periods, cause)
		l.lines -= len(p.logged)
	}
	if p != nil && p.left > 0 {
		l.begin(cause).logged, l.lines = []string{p.last.path}, l.lines+1
	}
	l.mu.Unlock()
	p.summarize()
}

// flush ends all periods at once.
func (l *failureLog) flush() {
	l.summarizing.Lock()
	defer l.summarizing.Unlock()
	l.mu.Lock()
	periods := l.periods
	l.periods, l.lines = nil, 0
	l.mu.Unlock()
	for _, p := range periods {
		p.timer.Stop()
		p.summarize()
	}
}

// summarize logs the failures that were left out, if there are any. p may be nil.
func (p *causePeriod) summarize() {
	if p != nil && p.left > 0 {
		p.last.write(p.left-1, p.others)
	}
}

// cause describes the failure without the actor's name and without numbers, which differ between the victims of one cause.
// p is nil unless the failure is a panic.
func (f failure) cause(p *panicked) string {
	if errors.Is(f.err, errStoreUnknown) && p == nil {
		return string(errStoreUnknown)
	}
	var frames []string
	if p != nil {
		frames = cause.Frames(p.stack)
	}
	group, _, _ := strings.Cut(f.path, "/") // the type of an entity
	if !f.isEntity {
		group = cause.MaskWords(path.Dir(f.path), f.name)
	}
	return fmt.Sprintln(group, f.restarts, cause.Mask(fmt.Sprint(f.err), f.name), frames)
}
