package observe

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// maxTimerNames bounds the names that a node knows, since they may contain IDs.
const maxTimerNames = 1000

// Timers warns once for each name of an application's timers that passivation ends.
type Timers struct {
	warnings syncmap.Map // by type and name: a func()
	names    atomic.Int64
}

// Set notes a timer of a type whose entities are passivated after idle, unless that is negative.
func (t *Timers) Set(log *slog.Logger, typ, name string, d, idle time.Duration) {
	if _, known := t.warnings.Load([2]string{typ, name}); !known && t.names.Load() < maxTimerNames {
		t.names.Add(1)
		t.warnings.LoadOrStore([2]string{typ, name}, sync.OnceFunc(func() {
			log.Warn("a timer ends when its entity is passivated", slog.String("type", typ), slog.String("timer", name),
				slog.Duration("idle", idle), slog.String("advice", "use a reminder (Op.Remind) if it must fire"))
		}))
	}
	if 0 < idle && idle < d {
		t.Lost(typ, name)
	}
}

// Lost ignores a timer that was not noted.
func (t *Timers) Lost(typ, name string) {
	if warn, known := t.warnings.Load([2]string{typ, name}); known {
		warn.(func())()
	}
}
