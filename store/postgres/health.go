package postgres

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	suspectAfter   = 500 * time.Millisecond // a call that takes longer starts a diagnosis
	diagnoseEvery  = 250 * time.Millisecond // at most
	diagnoseWithin = 2 * time.Second
)

// A health finds out why calls fail or hang. It asks the server only while none succeeds.
type health struct {
	suspected chan struct{} // of capacity 1

	mu        sync.Mutex
	succeeded time.Time // when a confirmed call last ended
	outage    *driver.Problem
}

func newHealth() *health { return &health{suspected: make(chan struct{}, 1)} }

// suspect reports a call that has failed or is overdue.
func (h *health) suspect() {
	wake.Signal(h.suspected)
}

// confirmed reports a call that has committed on the primary and its synchronous standbys.
func (h *health) confirmed() {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.succeeded, h.outage = now, nil
}

// watch runs diagnose, which returns nil if it finds no outage, until ctx ends.
func (h *health) watch(ctx context.Context, diagnose func(context.Context) *driver.Problem) {
	for {
		if woken := wake.Await(ctx, h.suspected); !woken {
			return
		}
		if last := h.lastSuccess(); time.Since(last) >= suspectAfter {
			h.record(diagnose(ctx), last)
		}
		wake.Sleep(ctx, diagnoseEvery)
	}
}

func (h *health) lastSuccess() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.succeeded
}

// record keeps a diagnosis, unless a call has succeeded since the given one. Only a success ends an
// outage, because a diagnosis misses a standby when no commit happens to be waiting.
func (h *health) record(found *driver.Problem, lastSuccess time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if found == nil || h.succeeded.After(lastSuccess) {
		return
	}
	found.Since = time.Now()
	if h.outage != nil {
		found.Since = h.outage.Since
	}
	h.outage = found
}

func (h *health) problems() []driver.Problem {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.outage == nil {
		return nil
	}
	return []driver.Problem{*h.outage}
}

// explain adds a missing standby to a call's error, which otherwise only shows a timeout.
func (h *health) explain(err error) error {
	for _, p := range h.problems() {
		if strings.HasPrefix(p.Why, standbyMissing) {
			return fmt.Errorf("%w; %s", err, p.Why)
		}
	}
	return err
}

// diagnose looks for an outage. Any role sees the waits of its own sessions and the names of standbys.
func (s *Store) diagnose(ctx context.Context) *driver.Problem {
	ctx, cancel := context.WithTimeout(ctx, diagnoseWithin)
	defer cancel()
	var waiting bool
	var required, connected string
	q := script{replication: unconfirmed}
	q.add(`
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND state_change < clock_timestamp() - $1),
	current_setting('synchronous_standby_names'),
	(SELECT coalesce(string_agg(DISTINCT application_name, ', '), '') FROM pg_stat_replication)`, suspectAfter*3/4).
		into(&waiting, &required, &connected)
	through := s.control
	if through.conns.Stat().AcquiredConns() == reservedConns { // they wait for the standby too
		through = s.spare
	}
	switch err := through.runOnPrimary(ctx, &q); {
	case err != nil:
		return &driver.Problem{
			Outage: true, Why: "no writable server answers: " + strings.Join(strings.Fields(err.Error()), " "),
			Act: "restore the database or the connection to it; the work then resumes by itself",
		}
	case waiting:
		return missingStandby(required, connected)
	}
	return nil
}

const standbyMissing = "a synchronous standby is missing or does not confirm commits"

func missingStandby(required, connected string) *driver.Problem {
	standbys := "no standby is connected"
	if connected != "" {
		standbys = "connected: " + connected
	}
	return &driver.Problem{
		Outage: true,
		Why:    fmt.Sprintf("%s (synchronous_standby_names is '%s'; %s)", standbyMissing, required, standbys),
		Act:    "start or repair that standby, or name another in synchronous_standby_names; the work then resumes by itself",
	}
}
