package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// retryStalledRuns has an operator retry the runs that have stalled because a fault made their code hang or panic.
func (v *verifier) retryStalledRuns() {
	if !v.on["callbacks"] || !v.on["flows"] {
		return
	}
	ctx, cancel := context.WithTimeout(v.ctx, time.Second)
	defer cancel()
	runs := v.runningNode(0, true).runs
	stalled, _ := collect(runs.List(ctx, workflow.Stalled, 0)) // the caller repeats all this while a run is stalled
	for _, e := range stalled {
		run, err := runs.Status(ctx, e.ID)
		byDefect := strings.Contains(run.Error, "(*app).misbehave") || strings.Contains(run.Error, "a planned panic")
		afterHang := strings.Contains(run.Error, "has reached no step") && v.hangHasJustEnded(e.Since)
		if err == nil && (byDefect || afterHang) {
			v.eventf(e.ID, "retry: %v", runs.Retry(ctx, e.ID))
		}
	}
}

// hangHasJustEnded reports whether workflows' functions stopped hanging in the second before a time. A run that is found
// to be overdue at that moment has already left the callback, so its error names another place.
func (v *verifier) hangHasJustEnded(at time.Time) (ended bool) {
	v.locked(func() {
		ended = slices.ContainsFunc(v.callbackFaults, func(f callbackFault) bool {
			return f.callback == workflowFunction && f.defect == hangs && !at.Before(f.until) && at.Sub(f.until) <= time.Second
		})
	})
	return ended
}

func (v *verifier) checkRun(f *flow, n int) {
	var run workflow.Run
	v.mustAnswer(f.id, func(ctx context.Context) (err error) {
		run, err = v.app.runs.Status(ctx, f.id)
		if errors.Is(err, workflow.ErrNotFound) {
			return nil
		}
		return err
	})
	v.count("runs " + string(run.Status))
	allowed := []workflow.Status{workflow.Succeeded}
	switch verb, _, _ := strings.Cut(f.control, " "); {
	case n == 0:
		allowed = []workflow.Status{""}
	case v.operated[f] == "terminated":
		allowed = []workflow.Status{workflow.Terminated}
	case v.operated[f] != "restarted" && verb != "":
		allowed = append(allowed, map[string]workflow.Status{"cancel": workflow.Cancelled, "terminate": workflow.Terminated, "fail": workflow.Failed}[verb])
	}
	if !slices.Contains(allowed, run.Status) {
		v.failf("status: %s is %q (%s), want %v: %.300v", f.id, run.Status, run.Error, allowed, f)
	}
	v.checkSteps(f, f, run.Status)
	if run.Status == workflow.Succeeded && v.on["streams"] {
		v.checkStream(f, run)
	}
}

func (v *verifier) checkSteps(f, top *flow, status workflow.Status) {
	why, repeats := fmt.Sprintf("a step of %s (%s, %s)", top.id, top.control, status), 0
	if top.control == "cancel restart" || top.control == "fail restart" {
		repeats = 1
	}
	for _, s := range f.steps {
		if s.flow != nil {
			v.checkSteps(s.flow, top, status)
			continue
		}
		least, most := 0, 1
		if status == workflow.Succeeded {
			least = 1
		}
		if status == "" {
			most, repeats = 0, 0
		}
		for i := 0; s.kind == "sweep" && i < len(s.effects); i++ {
			v.expect(s.effects[i], least, most+repeats, "an item of "+why)
		}
		if status == workflow.Cancelled || status == workflow.Failed {
			most = 0
		}
		for _, a := range s.undoable() {
			undone := v.applied(a.id + "~")
			v.expect(a, least+undone, most+undone, fmt.Sprintf("%s, undone %d times", why, undone))
		}
	}
}

func (v *verifier) checkStream(f *flow, run workflow.Run) {
	v.mustAnswer("the stream of "+f.id, func(ctx context.Context) error {
		result, err := v.app.runs.Result(ctx, f.id)
		late := map[string]string{}
		err = errors.Join(err, readFrom(ctx, v.app, f, new(int64), late))
		for name, want := range result.Texts {
			if run.Continued > 0 {
				name = fmt.Sprint(name, "@", run.Continued)
			}
			if live, read := v.streamed[f]; err == nil && (late[name] != want || read && live[name] != want) {
				v.failf("stream: step %s of %s has written %q; a late reader has %q, and an early one %q: %.200v", name, f.id, want, late, live, f)
			}
		}
		return err
	})
}

// checkLimit checks that the limit was kept, and that all its permits are free.
func (v *verifier) checkLimit() {
	for _, e := range v.excesses {
		counted := slices.DeleteFunc(slices.Clone(e.holders), func(p permit) bool { return v.mayExceedLimit(p, e) })
		if exceedsLimit(counted, e.key) {
			v.failf("limit: %d attempts ran at %v, and these have no excuse: %s", len(e.holders), e.at.Sub(v.began), v.describeAttempts(counted))
		}
	}
	if !v.on["limits"] || !v.on["flows"] || v.on["tight"] {
		return
	}
	var probes sync.WaitGroup
	began := time.Now()
	for i := range totalPermits {
		probes.Go(func() {
			v.mustAnswer("a limited step", func(ctx context.Context) error {
				id := fmt.Sprint("probe", i)
				if err := v.app.runs.Start(ctx, id, RunInput{Flow: id}); err != nil {
					return err
				}
				_, err := v.app.runs.Result(ctx, id)
				return err
			})
		})
	}
	probes.Wait()
	if time.Since(began) >= 2*probeTakes {
		v.failf("permit: %d steps of %v have taken %v; %s", totalPermits, probeTakes, time.Since(began), v.why())
	}
}

func (v *verifier) describeAttempts(attempts []permit) string {
	var all []string
	for _, a := range attempts {
		all = append(all, fmt.Sprintf("key %q on node %d (%v) since %v", a.key, a.of.index, a.of.node.ID(), a.began.Sub(v.began)))
	}
	return strings.Join(all, "; ")
}

// mayExceedLimit reports whether an attempt that took part in an excess is excepted from the guarantee "Concurrency limits". Its node must
// have been separated from a node that removed or replaced it, and must have stopped since. An attempt that was already
// running at the removal has no time limit, because the node may learn of that only when the fault ends.
func (v *verifier) mayExceedLimit(attempt permit, e excess) bool {
	p := attempt.of
	var removals []removal
	v.locked(func() { removals = slices.Clone(v.removals) })
	hasFailed := p.conn.Dead.Load() && p.node.Err() != nil
	// A frozen node learns of its removal or replacement only when it runs again.
	endedSoon := min(p.ended.Sub(e.at), p.ended.Sub(p.frozen)) < time.Minute
	// Until a node learns of its removal, its side may still grant it permits. It must then stop soon.
	removed := slices.ContainsFunc(removals, func(r removal) bool {
		wasRemoved := r.member == p.node.ID() && !r.at.After(e.at)
		wasRunning := !attempt.began.After(r.at)
		return wasRemoved && (wasRunning || endedSoon) && v.separatedIn(period{r.at, r.at}, p.index, r.seenBy)
	})
	// A second cluster announces no removal. It replaces only members whose registrations have expired; see the guarantee "One cluster per name".
	running := period{attempt.began, e.at}
	_, hasExpired := v.registrationLost(running, database|suspension, p.index)
	if v.on[relayed] { // such a registration expires sooner, because its node pauses its entities; its attempts run on
		_, hasExpired = v.registrationLostAfter(6*time.Second, 1500*time.Millisecond, running, database|suspension, p.index)
	}
	replaced := hasExpired && slices.ContainsFunc(e.holders, func(other permit) bool {
		inOtherCluster := other.of.node.View().Cluster != p.node.View().Cluster
		return inOtherCluster && v.separatedIn(running, p.index, other.of.index)
	})
	return hasFailed && (removed || replaced && endedSoon)
}

func (v *verifier) checkSchedule() {
	if !v.on["schedule"] {
		return
	}
	v.mustAnswer("the ticks", func(ctx context.Context) error {
		s, err := v.app.kinds[0].all(ctx, v.app.kinds[0].client, tickAccount, entity.None{})
		slices.Sort(s.Log)
		var last time.Time
		for _, entry := range s.Log {
			due, _ := time.Parse(time.RFC3339Nano, entry)
			gap := due.Sub(last)
			if !last.IsZero() && (gap == 0 || gap%tickEvery != 0 || gap != tickEvery && !v.failedIn(period{last, due}, anyLayer)) {
				v.failf("schedule: %v", s.Log)
			}
			last = due
		}
		if time.Since(last) > tickEvery+2*time.Second {
			v.failf("schedule: it has stopped after %v", last)
		}
		return err
	})
}
