package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

// outageShown is longer than the pause before a failed entity starts again.
const outageShown = time.Minute

// A codecOutage reports in /why that the entities of one type wait for their codec.
type codecOutage struct{ current atomic.Pointer[codecFailures] }

type codecFailures struct {
	first, last time.Time
	err         error
}

// note takes the result of a use of the codec.
func (o *codecOutage) note(err error) {
	earlier := o.current.Load()
	switch {
	case !codecwait.Is(err) && earlier != nil:
		o.current.Store(nil)
	case !codecwait.Is(err):
	case earlier != nil && time.Since(earlier.last) < outageShown:
		o.current.Store(&codecFailures{earlier.first, time.Now(), err})
	default:
		o.current.Store(&codecFailures{time.Now(), time.Now(), err})
	}
}

// await repeats a call while the codec is unavailable.
func (o *codecOutage) await(ctx context.Context, call func() error) error {
	return codecwait.Retry(ctx, o.note, call)
}

func (o *codecOutage) waits(typ string) []member.Wait {
	f := o.current.Load()
	if f == nil || time.Since(f.last) > outageShown {
		return nil
	}
	return []member.Wait{{
		What: member.WaitHandler, About: member.About{Type: typ}, Since: f.first, Act: "restore what the codec needs, such as its key service",
		Why: fmt.Sprintf("entities of type %q wait for their codec: %s", typ, printable.Text(f.err.Error())),
	}}
}
