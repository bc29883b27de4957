package actor

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"path"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/seldom"
)

// errStoreUnknown equals store.ErrUnknown, which this package cannot import.
const errStoreUnknown = Error("store: outcome unknown")

const (
	// failurePeriod is the time in which one cause gets one line.
	failurePeriod = 10 * time.Second
	// maxFailureLines bounds the lines of a period, and so the causes that the filter remembers.
	maxFailureLines = 4096
	// panicLines is how many panics of handlers may be logged for one cause in a period. Each has its own message and trace.
	panicLines = 100
	// causeFrames is the number of stack frames that tell panics apart. The first few are those of the runtime.
	causeFrames = 12
	// causeBytes is how much of each end of a long error tells causes apart. A wrapped error has its root cause at the end.
	causeBytes = 1000
)

// A failureLog logs one failure of an actor for each cause in a period, because one cause, such as a database outage or an
// unknown event, can fail every entity of a type.
type failureLog struct {
	filter *seldom.Filter

	mu     sync.Mutex
	panics uint64    // of handlers
	began  time.Time // of the period in which lines are counted
	lines  int
}

// A failure is the end of an actor's incarnation.
type failure struct {
	path, name                   string // of the actor
	err                          error
	isEntity, handling, restarts bool
}

func (l *failureLog) report(ctx context.Context, log *slog.Logger, f failure) {
	p, isPanic := errors.AsType[*panicked](f.err)
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(f.cause(p)))
	more, due := l.due(time.Now(), hash.Sum64(), isPanic && f.handling)
	if due {
		log.With(slog.Int("more", more)).ErrorContext(ctx, "actor failed", attributes(f.err)...)
	}
}

// due is [seldom.Filter.Due], except that all causes count as one once a period has had maxFailureLines.
func (l *failureLog) due(now time.Time, cause uint64, handlerPanicked bool) (more int, due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.began) >= failurePeriod {
		l.began, l.lines = now, 0
	}
	key := [2]uint64{cause}
	if l.lines >= maxFailureLines {
		key = [2]uint64{}
	} else if handlerPanicked {
		l.panics++
		key[1] = l.panics % panicLines
	}
	more, due = l.filter.Due(now, key)
	if due {
		l.lines++
	}
	return more, due
}

var (
	word   = regexp.MustCompile(`[\pL\d_@.+-]+`)
	number = regexp.MustCompile(`\d+`)
)

// cause describes the failure without the actor's name and without numbers, which differ between the victims of one cause.
// p is nil unless the failure is a panic.
func (f failure) cause(p *panicked) string {
	if errors.Is(f.err, errStoreUnknown) && p == nil {
		return string(errStoreUnknown)
	}
	text := fmt.Sprint(f.err)
	if len(text) > 2*causeBytes {
		text = text[:causeBytes] + text[len(text)-causeBytes:]
	}
	text = strings.ReplaceAll(text, fmt.Sprintf("%.80q", f.name), "#")
	if isShortWord := len(f.name) <= 8 && word.FindString(f.name) == f.name; !isShortWord { // such a name also occurs within other words
		text = strings.ReplaceAll(text, f.name, "#")
	}
	group, _, _ := strings.Cut(f.path, "/") // the type of an entity
	if !f.isEntity {
		group = word.ReplaceAllStringFunc(path.Dir(f.path), f.mask)
	}
	return fmt.Sprintln(group, f.restarts, word.ReplaceAllStringFunc(text, f.mask), p.place())
}

// mask hides what varies in a word. It keeps the letters around a single number, as in the event name opened.v2. A word
// with more numbers, or with a long one, is taken for an ID.
func (f failure) mask(word string) string {
	numbers := number.FindAllString(word, 2)
	isID := len(numbers) > 1 || len(numbers) == 1 && len(numbers[0]) > 2
	if word == f.name || isID {
		return "#"
	}
	return number.ReplaceAllString(word, "#")
}

// place returns the files and lines of the innermost frames, because unrelated bugs panic with the same message.
func (p *panicked) place() (frames []string) {
	if p == nil {
		return nil
	}
	for line := range strings.Lines(string(p.stack)) {
		if strings.HasPrefix(line, "\t") && len(frames) < causeFrames {
			frame, _, _ := strings.Cut(line, " +0x")
			frames = append(frames, frame)
		}
	}
	return frames
}
