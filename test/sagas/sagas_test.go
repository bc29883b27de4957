//go:build full || acceptance

package sagas

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var (
	first = flag.Int("first", 1, "the first seed")
	seeds = flag.Int("seeds", 3, "the number of seeds, each of which has 450 runs")
	calls = flag.String("calls", "", "default, never, always or random: which calls are direct; without it, the seeds take turns")
)

var deployments = []string{"none", "versioned", "unversioned"}

func TestGeneratedSagasAreExact(t *testing.T) {
	for _, deploy := range deployments {
		sums := map[string]int{}
		for seed := *first; seed < *first+*seeds; seed++ {
			t.Run(fmt.Sprint(deploy, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					t.Cleanup(func() { time.Sleep(15 * time.Minute) }) // for the attempts of killed nodes
					s := newSite(t, seed, deploy)
					s.play()
					s.judge(sums)
				})
			})
		}
		t.Log(deploy, sums)
	}
}

type node struct {
	*app
	joined context.Context
}

func (n node) runsOf(o *order) runs {
	if o.deadline {
		return n.timed.From(n.joined)
	}
	return n.saga.From(n.joined)
}

// A site is a cluster that runs the orders of one seed.
type site struct {
	*troupetest.Cluster[node]
	t      *testing.T
	seed   int
	deploy string
	orders map[string]*order
	db     *faulty.Database
	code   atomic.Pointer[app] // for the nodes that start from now on
	keys   atomic.Int64
}

// newSite starts three nodes for every third seed, and otherwise one.
func newSite(t *testing.T, seed int, deploy string) *site {
	s := &site{t: t, seed: seed, deploy: deploy, orders: map[string]*order{}, db: faulty.New(uint64(seed))}
	s.db.Count = func(string) {}
	s.code.Store(newApp(s.orders, "none"))
	s.Cluster = troupetest.New(t, []int{3, 1, 1}[seed%3], func(n *troupe.Node) (node, error) {
		s.calls().Set(n)
		a := s.code.Load()
		ctx, err := entity.Join(t.Context(), n, entity.Sharding{Shards: 4}, a.stocks, a.undoer, a.child, a.saga, a.timed)
		return node{a, ctx}, err
	}, func(_ int, c *troupe.Config) {
		c.Store, c.Log = s.db.Connect(nil).Store(), slog.New(slog.DiscardHandler)
	})
	for i := range 50 {
		for _, kind := range operators {
			o := &order{story: newStory(seed, i), id: fmt.Sprint(i, ".", kind), operator: kind}
			o.attempts, o.answers, o.paid = map[string]int{}, map[string]error{}, map[string]balance{}
			o.unvoided = map[string]int{}
			o.began, s.orders[o.id] = time.Now().Add(o.start), o
		}
	}
	return s
}

// calls gives each mode a turn with each kind of deployment, and with three nodes.
func (s *site) calls() directtest.Mode {
	modes := directtest.Forced()
	return cmp.Or(directtest.Mode(*calls), modes[(s.seed+slices.Index(deployments, s.deploy))%len(modes)])
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// insist repeats a call with one idempotency key until it has an answer.
func (s *site) insist(f func(context.Context, node) error) (err error) {
	answers := []error{nil, workflow.ErrFinished, workflow.ErrNotStalled, workflow.ErrCannotRestart}
	keyed := entity.WithKey(s.t.Context(), fmt.Sprint(s.keys.Add(1)))
	for try := range 100 {
		ctx, cancel := context.WithTimeout(keyed, 15*sec)
		err = f(ctx, s.App(try%s.Size()))
		cancel()
		if slices.ContainsFunc(answers, func(e error) bool { return errors.Is(err, e) }) {
			return err
		}
		time.Sleep(sec)
	}
	s.t.Errorf("no answer: %v", err)
	return err
}

// play has a deployment, a crash and two faults of the store happen in a random order.
func (s *site) play() {
	var all sync.WaitGroup
	for _, o := range s.orders {
		all.Go(operator{o, s, rand.New(rand.NewPCG(o.salt, 0))}.live)
	}
	defer all.Wait()
	r := rand.New(rand.NewPCG(uint64(s.seed), 999))
	for _, event := range r.Perm(4) {
		time.Sleep(between(r, 3*sec, 12*sec))
		switch event {
		case 0:
			s.code.Store(newApp(s.orders, s.deploy))
			for i := range s.Size() {
				s.must(s.Restart(i))
			}
		case 1:
			s.Kill(s.Size() - 1)
			s.must(s.Restart(s.Size() - 1))
		default:
			s.db.Begin(pick(r, faulty.Slow, faulty.Outage, faulty.LostRequest, faulty.LostReply, faulty.LateWrite), time.Now().Add(4*sec))
			time.Sleep(4 * sec)
		}
	}
	time.Sleep(15 * sec)
	for _, o := range s.orders {
		all.Go(func() {
			if err := s.App(0).runsOf(o).Check(s.t.Context(), o.id); err != nil && !errors.Is(err, workflow.ErrNotFound) && !s.mayDiverge(o, err.Error()) {
				s.t.Errorf("Check has a finding for %s, although its code fits: %v", o.id, err)
			}
		})
	}
}

// mayDiverge reports whether the deployment explains a divergence. A versioned one does only if a restart from the
// beginning has moved the run to code that has renamed or removed a step with an unknown outcome.
func (s *site) mayDiverge(o *order, problem string) bool {
	dropsUnknownStep := !o.adds && strings.Contains(problem, "may have had their effects before the restart")
	return s.deploy == "unversioned" || s.deploy == "versioned" && dropsUnknownStep
}

// followAdvice does what the error of each stalled run says, until none has stalled for some minutes.
func (s *site) followAdvice() {
	for round, quiet := 0, 0; quiet < 4 && round < 40; round++ {
		time.Sleep(time.Minute)
		quiet++
		for _, m := range workflow.Managers(s.Node(0)) {
			var ids []string
			for e, err := range m.List(s.t.Context(), workflow.Stalled, 0) {
				s.must(err)
				ids = append(ids, e.ID)
			}
			for _, id := range ids {
				quiet = 0
				s.free(m, id)
			}
		}
	}
}

// free skips the divergence of a stalled run if its error offers that, and otherwise retries it.
func (s *site) free(m *workflow.Manager, id string) {
	root, _, _ := strings.Cut(id, "/")
	o := s.orders[root]
	run, err := m.Status(s.t.Context(), id)
	s.must(err)
	if !strings.Contains(run.Error, "Skip") {
		s.must(m.Retry(s.t.Context(), id))
		return
	}
	if !s.mayDiverge(o, run.Error) {
		s.t.Errorf("%s has diverged, although its code fits: %s", id, run.Error)
	}
	accepted, err := m.Skip(s.t.Context(), id)
	s.must(err)
	o.notef("skip in %s: %v", id, accepted)
	o.skips++
	for _, difference := range accepted { // the replay gets back to the steps behind an added one
		o.skipsVouched = o.skipsVouched || !o.adds || difference.Warning != "passed over"
	}
}

// judge checks each order. All runs must end.
func (s *site) judge(sums map[string]int) {
	s.followAdvice()
	restarts := 0
	for _, o := range s.orders {
		restarted := operator{order: o, site: s}.restartIfPostponed()
		if restarted {
			s.followAdvice()
		}
	}
	for _, o := range s.orders {
		run, err := s.App(0).runsOf(o).Status(s.t.Context(), o.id)
		s.must(err)
		ended := run.Status.Finished() && run.Status != workflow.Terminated
		want := span{0, 0}
		if run.Status == workflow.Succeeded {
			want = span{1, 1}
		}
		if wrong := s.audit(o, "", o.parts, want, run.Continued); len(wrong) > 0 && !o.skipsVouched || !ended {
			s.t.Errorf("the run is %s (%s), and these effects are wrong: %v\n%v", run.Status, run.Error, wrong, o)
		}
		sums[string(run.Status)]++
		sums[o.operator+" restarts"] += o.restarts
		sums[o.operator+" refusals"] += o.refusals
		sums["skips"] += o.skips
		restarts += o.restarts
	}
	if restarts < 20 {
		s.t.Errorf("only %d restarts were accepted", restarts)
	}
}

// A span has the lowest and the highest count that an effect may end with.
type span struct{ least, most int }

// audit returns the wrong effects of parts. turns is how often their run has continued, or -1 for a child.
func (s *site) audit(o *order, item string, parts []*part, whole span, turns int) (wrong []string) {
	continues := func(p *part) bool { return p.kind == "continue" }
	for i, p := range parts {
		want, e := whole, effect{Order: o.id, Item: item, Part: p.name}
		if turns > 0 {
			want = span{1, 1}
		} else if p.kind == "mail" || turns < 0 && slices.ContainsFunc(parts[i:], continues) {
			want.most = 1
		}
		if p.change == "add" || p.change == "remove" && s.deploy != "none" {
			want.least = 0
		}
		switch p.kind {
		case "continue":
			turns -= min(max(turns, 0), 1)
		case "each", "loop":
			for _, item := range items {
				wrong = append(wrong, s.audit(o, item, p.parts, want, -1)...)
			}
		case "session":
			wrong = append(wrong, s.auditSession(o, p, want)...)
			wrong = append(wrong, s.audit(o, item, p.parts[3:], want, -1)...)
		case "call", "charge", "mail", "guarded", "held":
			// A step without an undo is repeated if an operator vouches for it, if it is renamed, or if its whole child was undone.
			mayRepeat := p.kind == "mail" && (o.operator == "wild" || s.deploy == "unversioned" || turns < 0 && o.restarts > 0)
			mayRepeat = mayRepeat || o.repeatsVouched && (p.kind == "guarded" || p.kind == "held")
			b := s.balanceOf(o, e)
			exact := b.Least >= 0 && b.Most <= 1 && b.Now >= want.least && b.Now <= want.most
			if !exact && !mayRepeat {
				wrong = append(wrong, fmt.Sprintf("%s%s: %+v", item, p.name, b))
			}
		default:
			wrong = append(wrong, s.audit(o, item, p.parts, want, -1)...)
		}
	}
	return wrong
}

// auditSession requires that what a session has delivered is billed, however its run has ended.
func (s *site) auditSession(o *order, p *part, want span) (wrong []string) {
	delivered := s.balanceOf(o, effect{Order: o.id, Part: p.parts[0].name}).Now
	billed := s.balanceOf(o, effect{Order: o.id, Part: p.parts[2].name}).Now
	isExact := delivered == billed && delivered <= 1
	isRepeated := o.operator == "wild" && delivered > 0 && billed > 0
	if delivered < want.least || !isExact && !isRepeated {
		return []string{fmt.Sprintf("%s: delivered %d, billed %d", p.name, delivered, billed)}
	}
	return nil
}

func (s *site) balanceOf(o *order, e effect) balance {
	if !slices.Contains([]string{"call", "held", "meter"}, o.named[e.Part].kind) {
		o.mu.Lock()
		defer o.mu.Unlock()
		return o.paid[e.String()]
	}
	n := s.App(0)
	b, err := n.count(s.t.Context(), n.stocks.From(n.joined), e.String(), none{})
	s.must(err)
	return b
}
