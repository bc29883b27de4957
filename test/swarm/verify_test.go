package swarm

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// settleTimeout is how long anything may take once the faults have ended.
const settleTimeout = 2 * time.Minute

// backlogWindow is the last part of settleTimeout. A backlog of jobs in this part earns more time, even if
// it is gone at the deadline, because the runs that were queued last still have their later steps to do.
const backlogWindow = 30 * time.Second

// A verifier compares the final logs with the plan.
type verifier struct {
	*simulation
	app       *app
	states    [accounts]Account
	where     map[string][]position
	dead      []deliver.DeadLetter
	explained map[int64]bool // dead letters that the plan explains
	sent      []sentMessage
	joined    []*effect // the participants of each transaction, in the order of their calls
	causes    [][2]*effect

	failedTasks map[string]int // that each account has started without a method for the result
}

type position struct{ at, pos int }

type sentMessage struct{ from, to *effect }

// verify waits for all work to end, and runs the checks until one fails.
func (sim *simulation) verify() {
	v := &verifier{simulation: sim, where: map[string][]position{}, explained: map[int64]bool{}, failedTasks: map[string]int{}}
	// Until all has settled, only the store is read: work must go on without new traffic.
	var open []string
	settled := func() bool {
		v.retryStalledRuns()
		open = v.unsettled()
		return len(open) == 0
	}
	for range 2 {
		done, samples := v.awaitSettled(settled)
		for extensions := 0; !done && extensions < 2 && isSlowByPlan(open, samples); extensions++ {
			sim.count("extensions of the time to settle")
			done, samples = v.awaitSettled(settled)
		}
		if !done {
			sim.failf("stuck: %.600v; %s", fmt.Sprint(open), sim.why())
			return
		}
		sim.locked(func() {
			sim.counts["seconds to settle"] = max(sim.counts["seconds to settle"], int(time.Since(sim.recovered).Seconds()))
		})
		time.Sleep(3 * time.Second) // for timers
	}
	if !sim.await(settleTimeout, time.Second, settled) || !sim.allUp() {
		sim.failf("stuck: %.600v; all up: %v; %s", fmt.Sprint(open), sim.allUp(), sim.why())
		return
	}
	v.app = sim.cluster.App(int(sim.seed) % sim.nodes)
	checks := []func(){
		v.retryRejected, v.load, v.checkSequences, v.checkTrips, v.checkEffects, v.checkObservations, v.checkMessageOrder, v.checkCallOrder, v.checkSerialOrder, v.checkStates,
		v.checkWatches, v.checkLive, v.checkBeacons, v.checkLimit, v.checkSchedule, v.checkLeftovers,
	}
	for _, check := range checks {
		check()
		if v.failed() {
			return
		}
	}
}

var queuedJobs = regexp.MustCompile(`running and [1-9]\d* (is|are) queued|in the cluster [23] hold a permit`)

// A jobSample is the state of the jobs at one moment.
type jobSample struct {
	at     time.Duration // since the wait began
	queued bool          // whether a node reports jobs that wait for a slot or a permit
	begun  int64         // the number of attempts so far
}

// awaitSettled waits up to settleTimeout for all work to end, and samples the jobs during backlogWindow.
func (v *verifier) awaitSettled(settled func() bool) (done bool, samples []jobSample) {
	start := time.Now()
	done = v.await(settleTimeout, time.Second, func() bool {
		if at := time.Since(start); at >= settleTimeout-backlogWindow {
			samples = append(samples, jobSample{at, queuedJobs.MatchString(v.why()), v.jobsBegun.Load()})
		}
		return settled()
	})
	return done, samples
}

// backlogAdvanced reports whether jobs were queued at some moment, and five began in the next ten seconds.
// One sample cannot tell, because a node reports its queue only while a slow attempt is running.
func backlogAdvanced(samples []jobSample) bool {
	for i, from := range samples {
		for _, to := range samples[i:] {
			if from.queued && to.at-from.at <= 10*time.Second && to.begun >= from.begun+5 {
				return true
			}
		}
	}
	return false
}

func TestOnlyABacklogThatAdvancesEarnsMoreTime(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		samples []jobSample
		want    bool
	}{
		"a queue that is gone at the deadline": {[]jobSample{{114 * s, true, 251}, {116 * s, false, 262}, {120 * s, false, 270}}, true},
		"a queue that stands still":            {[]jobSample{{100 * s, true, 20}, {110 * s, true, 20}, {120 * s, true, 20}}, false},
		"a queue that advances too slowly":     {[]jobSample{{100 * s, true, 20}, {110 * s, true, 24}, {120 * s, true, 28}}, false},
		"a queue that forms after a burst":     {[]jobSample{{100 * s, false, 20}, {105 * s, true, 40}, {110 * s, true, 40}}, false},
		"retries without a queue":              {[]jobSample{{100 * s, false, 20}, {110 * s, false, 40}, {120 * s, false, 60}}, false},
	} {
		if got := backlogAdvanced(c.samples); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// isSlowByPlan reports whether the open work needs more than settleTimeout although nothing is stuck. There are two such cases.
// A message that always panics has its remaining attempts 30 s apart if it has first met temporary errors. And a plan can have
// more jobs than the slots and permits let through in that time; jobs then queue, and keep starting.
func isSlowByPlan(open []string, samples []jobSample) bool {
	onlyBroken := !slices.ContainsFunc(open, func(row string) bool { return !strings.HasPrefix(row, tallyType+"/"+broken+" ") })
	if onlyBroken {
		return strings.Contains(open[0], "[troupe spared=") && strings.Contains(open[0], "a planned panic")
	}
	return backlogAdvanced(samples)
}

// rows describes the stored messages and reminders, except those of the schedule.
func (v *verifier) rows(keep func(driver.Message) bool) (all []string) {
	for _, m := range v.messages() {
		if m.Type != "workflow.tick" && m.Entity != tickAccount && keep(m) {
			all = append(all, fmt.Sprintf("%s/%s %q due %s %s", m.Type, m.Entity, m.Reminder, time.UnixMicro(m.Due).UTC().Format(time.DateTime), m.Error))
		}
	}
	return all
}

func (v *verifier) guests(of string) []string {
	all := []string{}
	v.locked(func() {
		for _, l := range v.listeners {
			if l.to == of && !l.ended {
				all = append(all, l.name)
			}
		}
	})
	slices.Sort(all)
	return all
}

// unsettled returns the work that is left. It activates no entity.
func (v *verifier) unsettled() []string {
	a := v.runningNode(0, true)
	ctx, cancel := context.WithTimeout(v.ctx, time.Second)
	defer cancel()
	open := v.rows(func(m driver.Message) bool {
		return m.Reminder != "troupe.presence" && (m.Due == 0 || !strings.HasPrefix(m.Type, workflow.TypePrefix))
	})
	for _, m := range workflow.Managers(a.node) {
		for _, status := range []workflow.Status{workflow.Running, workflow.Waiting, workflow.Stalled} {
			if m.Name() == "trip" && status == workflow.Stalled { // checkTrips knows which one may be
				continue
			}
			runs, err := collect(m.List(ctx, status, 0))
			runs = slices.DeleteFunc(runs, func(e workflow.Entry) bool { return m.Name() == "tick" && time.Since(e.Since) < time.Second })
			if len(runs) > 0 || err != nil {
				open = append(open, fmt.Sprint(m.Name(), " ", status, " ", runs, err))
			}
		}
	}
	for i := 0; len(open) == 0 && i < 2; i++ {
		entries, err := collect(a.kinds[i].byBalance.Find(ctx, a.kinds[i].client, entity.IndexQuery{}))
		if err != nil {
			open = append(open, fmt.Sprint("index: ", err))
		}
		for _, e := range entries {
			if want := v.guests(e.ID); !slices.Equal(e.Value.Online, want) {
				open = append(open, fmt.Sprintf("the presence of %s is %v, want %v", e.ID, e.Value.Online, want))
			}
			v.locked(func() {
				projects := v.on["projection"] && i == int(v.seed%2) && e.ID != tickAccount
				if got := v.projected[e.ID]; projects && (got == nil || got.pos != e.Value.Len) {
					open = append(open, fmt.Sprintf("the projection has %v of the %d entries of %s", got, e.Value.Len, e.ID))
				}
				for _, seen := range v.watchers {
					if idOf(seen.at) == e.ID && seen.pos != e.Value.Len {
						open = append(open, fmt.Sprintf("a watch has %d of the %d entries of %s", seen.pos, e.Value.Len, e.ID))
					}
				}
			})
		}
	}
	return open
}

// mustAnswer makes a request that a recovered cluster must answer.
func (sim *simulation) mustAnswer(what string, request func(context.Context) error) {
	ctx, cancel := context.WithTimeout(sim.ctx, sim.answerWithin)
	defer cancel()
	if err := request(ctx); err != nil {
		sim.failf("unavailable: %s: %v; %s", what, err, sim.why())
	}
}

func (v *verifier) load() {
	for at := range accounts {
		k := &v.app.kinds[at%2]
		v.mustAnswer(idOf(at), func(ctx context.Context) (err error) {
			v.states[at], err = k.all(ctx, k.client, idOf(at), entity.None{})
			return err
		})
		for pos, entry := range v.states[at].Log {
			v.where[entry] = append(v.where[entry], position{at, pos + 1})
		}
		v.logf("a%d: %+v", at, v.states[at])
		v.locked(func() { v.counts["effects"] += len(v.states[at].Log) })
	}
	v.dead = v.deadLetters()
	for _, l := range v.dead {
		v.logf("dead letter of %s with the key %q, sent at %s: %s", l.Entity, l.Key, l.Sent.Format(time.StampMicro), l.Error)
	}
}

func (v *verifier) deadLetters() (all []deliver.DeadLetter) {
	v.mustAnswer("dead letters", func(ctx context.Context) error {
		all = nil
		for after := int64(0); ; after = all[len(all)-1].ID {
			page, err := deliver.DeadLetters(ctx, v.app.node, after, 1000)
			if len(page) == 0 {
				return err
			}
			all = append(all, page...)
		}
	})
	return all
}

// applied returns how often an entry is in the logs.
func (v *verifier) applied(id string) int { return len(v.where[id]) }

// pos returns the position of an applied effect in its account's log.
func (v *verifier) pos(a *effect) int { return v.where[a.id][0].pos }
