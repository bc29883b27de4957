package workflow

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/work"
)

// permitLinger is how long an execution keeps its slot for a permit, unless other runs wait for that slot. A
// free permit arrives sooner.
const permitLinger = int64(50 * time.Millisecond / time.Microsecond)

// An admission gets the permits for the limited steps of an execution.
//
// A run that has nothing to do but to wait for them is parked. It has no execution, and keeps the status and
// the marker of a running one, so any node and any release resumes it after a crash.
type admission struct {
	m       *manager
	id      string
	changed <-chan struct{}
	parked  bool
}

func newAdmission(m *manager, id string) *admission {
	return &admission{m: m, id: id, changed: m.runner.Permits.Open(id)}
}

func (a *admission) close() {
	if !a.parked {
		a.m.runner.Permits.Drop(a.id)
	}
	a.m.runner.Permits.Close(a.id)
}

// admit starts the plan's limited steps that have a permit, and queues the others. While a decision is
// pending, that may cancel them, and the plan may lack some.
func (a *admission) admit(h *history, p *plan, pending bool) {
	permits := a.m.runner.Permits
	wanted := map[string]bool{}
	for _, b := range p.limited {
		o := b.waiting
		wanted[o.name] = true
		if !pending && permits.Granted(a.id, o.name, o.policy.Need) {
			p.start(b)
			continue
		}
		if o.queued == 0 {
			o.queued = now()
		}
		subject := work.Subject{Name: o.name, Caller: a.m.caller(a.id)}
		permits.Ask(a.id, work.Want{Subject: subject, Need: o.policy.Need, Since: reached(h, b)})
		if a.m.runner.Queued() == 0 {
			p.lingerTo = max(p.lingerTo, o.queued+permitLinger)
		}
		p.busy = p.busy || pending
	}
	if !pending {
		permits.Keep(a.id, wanted)
	}
}

// reached returns when a branch has got to its step. A replay gives the same time.
func reached(h *history, b *branch) int64 { return max(b.rank.clock.at, h.start.At) }

// parking returns the event with which a run waits for the permits of some branches.
func parking(h *history, limited []*branch) *parked {
	first := limited[0].waiting
	return &parked{Limit: first.policy.Need.Limit, Step: first.name, Since: reached(h, limited[0]), Unsure: slices.ContainsFunc(limited, isUnsure)}
}

func isUnsure(b *branch) bool { return b.unsure }

// withLimited records in a run's pending steps that one waits for a limit.
func withLimited(pending []StepInfo, step, limit string, since int64) []StepInfo {
	i := slices.IndexFunc(pending, func(s StepInfo) bool { return s.Name == step })
	if i < 0 {
		i, pending = len(pending), append(pending, StepInfo{Name: step, Kind: KindStep, Began: timeOf(since)})
	}
	pending[i].Target = "limit " + limit
	return pending
}
