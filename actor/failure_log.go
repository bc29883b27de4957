package actor

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/seldom"
)

// errStoreUnknown equals store.ErrUnknown, which this package cannot import.
const errStoreUnknown = Error("store: outcome unknown")

const (
	// causeBuckets bounds the causes that are told apart, and so the memory and the lines of a period.
	causeBuckets = 4096
	// panicLines is how many panics of handlers may be logged for one cause in a period. Each has its own message and trace.
	panicLines = 100
)

// A failureLog logs one failure of an actor for each cause in a period, because one cause, such as a database outage or an
// unknown event, can fail every entity of a type.
type failureLog struct {
	filter *seldom.Filter
	panics atomic.Uint32
}

// A failure is the end of an actor's incarnation.
type failure struct {
	path, name         string // of the actor
	err                error
	handling, restarts bool
}

func (l *failureLog) report(ctx context.Context, log *slog.Logger, f failure) {
	type kind struct {
		bucket  uint32
		isPanic bool
	}
	_, isPanic := errors.AsType[*panicked](f.err)
	hash := crc32.ChecksumIEEE([]byte(f.cause(isPanic)))
	if isPanic && f.handling {
		hash += l.panics.Add(1) % panicLines
	}
	more, due := l.filter.Due(time.Now(), kind{hash % causeBuckets, isPanic})
	if due {
		log.With(slog.Int("more", more)).ErrorContext(ctx, "actor failed", attributes(f.err)...)
	}
}

var word = regexp.MustCompile(`[\pL\d_@.+-]+`)

// cause describes the failure without the actor's name and without numbers, which differ between the victims of one cause.
func (f failure) cause(isPanic bool) string {
	if errors.Is(f.err, errStoreUnknown) && !isPanic {
		return string(errStoreUnknown)
	}
	text := strings.ReplaceAll(fmt.Sprintf("%.1000v", f.err), fmt.Sprintf("%.80q", f.name), "#")
	if len(f.name) > 8 { // a short one also occurs within other words
		text = strings.ReplaceAll(text, f.name, "#")
	}
	return word.ReplaceAllStringFunc(fmt.Sprint(path.Dir(f.path), " ", f.restarts, " ", text), func(w string) string {
		if w == f.name || strings.ContainsAny(w, "0123456789") {
			return "#"
		}
		return w
	})
}
