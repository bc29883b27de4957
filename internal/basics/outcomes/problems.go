package outcomes

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Problems are judged by the latest intervals that had any work, so rare work is judged over a longer time.
const (
	interval        = 10 * time.Second
	minIntervals    = 6
	maxIntervals    = 20
	minBadIntervals = 4   // a burst, or the failover of a node, spoils fewer
	hysteresis      = 0.1 // a problem lasts until its share is this far below that of its rule, or half of that
)

// A rule says when one outcome is frequent enough to be a problem.
type rule struct {
	outcome Outcome
	final   bool          // only the outcomes that have reached a caller are bad
	samples uint64        // how many outcomes are judged at least, if the last hour has them
	share   float64       // of those that must be bad
	margin  float64       // further bad ones, so that chance does not make a problem of rare work
	lingers time.Duration // how long the problem stays if the work stops without a success

	kind      member.WaitKind
	verb, act string
}

const (
	failingAdvice = "remove the cause of the error, or roll back the deployment that has brought it"
	slowAdvice    = "check what the work waits for, or give it more time"
)

// BeforeCause precedes the text of the latest cause, with which the description of a problem ends.
const BeforeCause = "; the latest: "

// rules are in the order of their precedence. A small share needs a large sample, so the last two take longer to apply.
var rules = []rule{
	{Failed, false, 20, 0.2, 4, 5 * time.Minute, "failing", "have failed", failingAdvice},
	{TimedOut, false, 20, 0.2, 4, 0, "slow", "have timed out or come close to that", slowAdvice},
	{Refused, false, 12, 0.9, 1, 5 * time.Minute, "refusing", "were refused", "check the callers' credentials and requests; if a method's error is an ordinary outcome, make it an entity.Error"},
	{Failed, true, 1000, 0.02, 4, 0, "failing", "have failed", failingAdvice},
	{TimedOut, true, 1000, 0.02, 4, 0, "slow", "have timed out", slowAdvice},
}

var nouns = map[string]string{Route: "requests", Method: "calls", Step: "steps", Task: "tasks", Run: "runs"}

func (r *rule) count(t *Tally) (bad, all uint64) {
	bad = t.Outcomes[r.outcome]
	switch {
	case r.outcome == Failed && r.final:
		bad = t.Final
	case r.outcome == Failed:
		bad -= t.Repeats
	case r.outcome == TimedOut && !r.final:
		bad = max(bad, t.Late) // the same call can be both
	}
	return bad, max(bad, t.Count()-t.Repeats)
}

// evidence is what a rule has found in the latest intervals.
type evidence struct {
	bad, all     uint64
	badIntervals int
	since        time.Time // the start of the first of those
	unrelieved   bool      // nothing has gone well in the latest interval
}

func (r *rule) examine(intervals []period, now time.Time) (e evidence) {
	for i, p := range slices.Backward(intervals) {
		seen := len(intervals) - 1 - i
		hasEnough := seen >= minIntervals && e.all >= r.samples
		if hasEnough || now.Sub(p.Start) > time.Hour {
			break
		}
		bad, all := r.count(&p.Tally)
		e.bad, e.all = e.bad+bad, e.all+all
		if bad > 0 && float64(bad) >= r.share*float64(all) {
			e.badIntervals++
			e.since, e.unrelieved = p.Start, e.unrelieved || seen == 0 && bad == all
		}
	}
	return e
}

// isProblem takes the time of the latest bad outcome. A problem ends after five times the usual pause between those.
func (r *rule) isProblem(e evidence, latest, now time.Time, wasProblem bool) bool {
	begins := e.badIntervals >= minBadIntervals && float64(e.bad) >= r.share*float64(e.all)+r.margin
	continues := wasProblem && e.badIntervals > 1 && float64(e.bad) >= max(r.share-hysteresis, r.share/2)*float64(e.all)
	if !begins && !continues {
		return false
	}
	span := latest.Sub(e.since)
	pause := max(span/time.Duration(e.bad), span/time.Duration(e.badIntervals)-interval) // the latter is that between bursts
	quiet := now.Sub(latest)
	return quiet < 5*(pause+time.Second) || e.unrelieved && quiet < r.lingers
}

// Waits returns an entry of /why for each series that has a problem.
func (r *Record) Waits() (waits []member.Wait) {
	now := time.Now()
	for _, s := range r.All() {
		if w, found := s.problem(now); found {
			waits = append(waits, w)
		}
	}
	return waits
}

func (s *Series) problem(now time.Time) (_ member.Wait, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range rules {
		wasProblem := s.problemOf == r.outcome
		e, cause := r.examine(s.intervals, now), s.causes[r.outcome]
		if wasProblem && !r.isProblem(e, cause.At, now, wasProblem) { // a larger sample must confirm its end
			r.samples *= 3
			e = r.examine(s.intervals, now)
		}
		if !r.isProblem(e, cause.At, now, wasProblem) {
			continue
		}
		s.problemOf = r.outcome
		if s.problemSince.IsZero() {
			s.problemSince = e.since
		}
		id, _ := url.QueryUnescape(cause.QueryID) // newCause has escaped it
		return member.Wait{
			What: r.kind, Since: s.problemSince, Act: r.act, About: member.About{Type: s.Type, ID: id, Group: s.String()},
			Why: fmt.Sprintf("%s: %d of the last %d %s %s", s.Key, e.bad, e.all, nouns[s.Kind], r.verb) + BeforeCause + cause.Text,
		}, true
	}
	s.problemSince, s.problemOf = time.Time{}, Succeeded
	return member.Wait{}, false
}
