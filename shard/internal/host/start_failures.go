package host

import (
	"fmt"
	"slices"
	"time"
)

// startFailures is what a host knows of the entities whose Start fails.
type startFailures struct {
	latest []startFailure // one for each of the last few entities, for an operator

	// waits has, by entity, since when each of its messages has waited. A failed Start consumes no
	// message, so the times keep their positions, although the messages pass through a mailbox.
	waits map[string][]time.Time
}

type startFailure struct {
	id  string
	at  time.Time
	err error
}

const maxStartFailures = 8

func (f *startFailures) record(id string, err error, now time.Time) {
	others := slices.DeleteFunc(f.latest, func(old startFailure) bool { return old.id == id })
	f.latest = append(others[max(0, len(others)+1-maxStartFailures):], startFailure{id, now, err})
}

func (f *startFailures) has(id string) bool {
	return slices.ContainsFunc(f.latest, func(one startFailure) bool { return one.id == id })
}

// overdue records that n messages wait for an entity. It returns how many of the first have waited since
// limit, and forgets those.
func (f *startFailures) overdue(id string, n int, limit, now time.Time) (count int) {
	since := f.waits[id]
	for len(since) < n {
		since = append(since, now)
	}
	for count < n && !since[count].After(limit) {
		count++
	}
	if f.waits == nil {
		f.waits = map[string][]time.Time{}
	}
	f.waits[id] = since[count:]
	return count
}

func (f *startFailures) forgetWaits(id string) { delete(f.waits, id) }

func (f *startFailures) describe() (text string) {
	for _, one := range f.latest {
		text += fmt.Sprintf("; failed %v ago: %.500q", time.Since(one.at).Round(time.Second), one.err)
	}
	return text
}
