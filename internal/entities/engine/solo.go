package engine

import (
	"fmt"
	"time"
)

// maxSolo bounds the solo writers of a type. Further writes share batches.
const maxSolo = 128

// A store that commits each write on its own goes on working on a request that has timed out. Repeating commits
// that are merely slow would therefore add to its overload.
const (
	// maxImpatient is the number of solo writers that repeat a commit early. The others are used only when these
	// are busy, and wait for storeTimeout, as such a store's batches do.
	maxImpatient = 8
	// maxPerEntityBatch keeps such a batch within storeTimeout, since its duration grows with its size.
	maxPerEntityBatch = 64
)

// soloWriters send one write each. They are for a store that commits each write on its own: waiting for
// a batch saves nothing there, and takes several round trips. Any store has them for suspect transactions. The committer's mutex guards them.
type soloWriters struct {
	all    []*writer
	always bool   // false for other stores
	group  string // the start of their names
}

// soloOr returns an idle solo writer, or else w.
func (c *committer) soloOr(w *writer, suspect bool) *writer {
	s := &c.solo
	if !s.always && !suspect {
		return w
	}
	for _, one := range s.all {
		if len(one.waiting)+len(one.flying) == 0 {
			return one
		}
	}
	if len(s.all) == maxSolo {
		return w
	}
	added := newWriter(w.journal, c, fmt.Sprint(s.group, "/solo", len(s.all)))
	added.solo, added.warnings = true, c.slow[0].warnings
	added.impatient = len(s.all) < maxImpatient
	s.all = append(s.all, added)
	return added
}

// commitSolo gives an impatient writer's first attempt a short timeout, because the next may reach another server. The timeout
// follows the duration of commits, so that a slow store does not get each write twice.
func (w *writer) commitSolo(group []*commit) {
	one, timeout := group[0], w.patience()
	w.firstAttempt = one.triedAt.IsZero()
	if one.large || one.cause != nil || one.isTransaction() {
		timeout = storeTimeout
	}
	began := time.Now()
	w.send(group, timeout)
	if one.err == nil && !one.large && !one.isTransaction() {
		w.committer.patience.set(time.Now(), partOfPatience*time.Since(began))
	}
}
