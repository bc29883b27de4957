package live

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

// WaitKind is the kind of this package's entries in /why.
const WaitKind member.WaitKind = "connection"

// A failure is the error of something that is being retried.
type failure struct {
	err   error
	since time.Time
}

func (f *failure) note(err error) {
	if f.err == nil {
		f.since = time.Now()
	}
	f.err = err
}

func (f *failure) overdue() bool { return f.err != nil && time.Since(f.since) >= overdue }

// failures sums up those of many entities.
type failures struct {
	count  int
	oldest failure
	id     string
}

func (all *failures) add(id string, f failure) {
	if !f.overdue() {
		return
	}
	if all.count == 0 || f.since.Before(all.oldest.since) {
		all.oldest, all.id = f, id
	}
	all.count++
}

func (all *failures) waits(typ, problem string) []member.Wait {
	if all.count == 0 {
		return nil
	}
	why := fmt.Sprintf("%d entities of type %q %s; the first is %s: %s", all.count, typ, problem, printable.Quote(all.id), printable.Text(all.oldest.err.Error()))
	about := member.About{Type: typ, ID: all.id, Held: all.count}
	return []member.Wait{{What: WaitKind, About: about, Since: all.oldest.since, Why: why, Act: "remove the cause of the error; it is retried"}}
}

func backOff(done <-chan struct{}, failures int) {
	wake.Pause(done, timing.Backoff(failures, 10*time.Millisecond, time.Second))
}
