package outcomes

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// An operation sends one entry, and returns the outcome that its caller is told.
type operation struct {
	name      string
	isDurable bool
	isSend    bool // its success says nothing about the method's result
	do        func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome
}

func outcomeOf(_ int, err error) entity.Outcome { return entity.OutcomeOf(err) }

var operations = []operation{
	{"call", true, false, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return outcomeOf(s.durable.append(ctx, s.durable.typ.From(a.ctx), id, e))
	}},
	{"keyed call", true, false, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return outcomeOf(s.durable.append(entity.WithKey(ctx, fmt.Sprint(e.Number)), s.durable.typ.From(a.ctx), id, e))
	}},
	{"transaction", true, false, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return outcomeOf(s.transaction(ctx, s.durable.typ.From(a.ctx), id, e))
	}},
	{"durable call", true, false, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return outcomeOf(s.durable.append.CallDurable(ctx, s.durable.typ.From(a.ctx), id, e))
	}},
	{"send", true, true, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return entity.OutcomeOf(s.durable.send(ctx, a, id, e))
	}},
	{"durable send", true, true, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return entity.OutcomeOf(s.durable.append.SendDurable(ctx, s.durable.typ.From(a.ctx), id, e))
	}},
	{"gateway", true, false, post},
	{"step with an undo", true, false, undoneStep},
	{"call in memory", false, false, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return outcomeOf(s.memory.append(ctx, s.memory.typ.From(a.ctx), id, e))
	}},
	{"send in memory", false, true, func(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
		return entity.OutcomeOf(s.memory.send(ctx, a, id, e))
	}},
}

// post returns what the guarantee of HTTP statuses says about a response.
func post(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
	api := gateway.New(gateway.AllowAll)
	api.Log = discard
	gateway.Post(api, "/ledgers/{id}", s.durable.typ.From(a.ctx), s.durable.append)
	body := fmt.Sprintf(`{"Number": %d, "Takes": %d, "Reject": %t}`, e.Number, e.Takes, e.Reject)
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/ledgers/"+strings.ReplaceAll(id, " ", "%20"), strings.NewReader(body)))
	switch {
	case w.Code == http.StatusOK && w.Body.Len() > 0:
		return entity.Succeeded
	case w.Code == http.StatusServiceUnavailable:
		return entity.NotHandled
	case w.Code == http.StatusUnprocessableEntity:
		return entity.Rejected
	}
	return entity.Unknown
}

// A sagaInput names the call that a saga's step makes.
type sagaInput struct {
	ID    string
	Entry entry
}

// declareSaga declares a workflow that makes a call in a step, fails, and reports what its undo is told.
func (s *site) declareSaga() {
	s.saga = workflow.New("saga", func(w workflow.Ctx, in sagaInput) (int, error) {
		w.Undo("call", func(w workflow.Ctx) error {
			_, outcome, _ := workflow.UndoOutcome[int](w)
			s.undone.Store(in, outcome)
			return nil
		})
		_, _ = workflow.Step(w, "call", func(ctx context.Context) (int, error) { // the undo gets its result
			ctx, cancel := context.WithTimeout(entity.WithKey(ctx, entity.TaskKey(ctx)), 10*time.Second)
			defer cancel()
			n, err := s.durable.append(ctx, s.durable.typ.From(ctx), in.ID, in.Entry)
			if entity.OutcomeOf(err) == entity.Rejected {
				err = entity.Permanent(err)
			}
			return n, err
		}, entity.Attempts(1))
		return 0, errRejected
	})
}

func undoneStep(ctx context.Context, s *site, a app, id string, e entry) entity.Outcome {
	in := sagaInput{id, e}
	runs, run := s.saga.From(a.ctx), name(id, e.Number)
	if err := runs.Start(ctx, run, in); err == nil {
		_, _ = runs.Result(ctx, run) // it always fails
	}
	if outcome, isUndone := s.undone.Load(in); isUndone {
		return outcome.(entity.Outcome)
	}
	return entity.Unknown
}

// An event disturbs the nodes 1 and 2 while node 0 and a call-only node send.
type event struct {
	name       string
	isGraceful bool // no message may be repeated
	strike     func(s *site, callOnly app)
}

var events = []event{
	{"nothing", true, func(*site, app) {}},
	{"hosts leave in turn", true, func(s *site, _ app) { s.inTurn(func(i int) { must(s.t, s.Leave(i)) }) }},
	{"hosts leave behind slow links", true, func(s *site, c app) {
		s.inTurn(func(i int) {
			s.Network().Delay(s.Address(i), c.node.ID().Address, 500*time.Millisecond)
			s.Network().Delay(s.Address(i), s.Address(3-i), 400*time.Millisecond)
			must(s.t, s.Leave(i))
		})
	}},
	{"hosts are drained in turn", true, func(s *site, _ app) {
		for i := range s.Size() {
			must(s.t, shard.Drain(s.t.Context(), s.Node(i), s.Node(i).ID()))
			time.Sleep(5 * time.Second)
			must(s.t, shard.Resume(s.t.Context(), s.Node(i), s.Node(i).ID()))
		}
	}},
	{"links are reset", true, func(s *site, c app) {
		for i := range 30 {
			s.Network().Reset(s.Address(1+i%2), []troupe.Address{s.Address(0), c.node.ID().Address}[i/2%2])
			time.Sleep(700 * time.Millisecond)
		}
	}},
	{"hosts crash in turn", false, func(s *site, _ app) { s.inTurn(s.Kill) }},
	{"a host crashes before its replies arrive, and loads then fail", false, func(s *site, c app) {
		s.Network().Cut(s.Address(1), s.Address(0))
		s.Network().Cut(s.Address(1), c.node.ID().Address)
		time.Sleep(time.Second)
		s.failLoads.Store(true)
		s.Kill(1)
		time.Sleep(40 * time.Second)
		s.failLoads.Store(false)
	}},
	{"a host is cut off from the members", false, func(s *site, _ app) {
		s.Partition(1)
		time.Sleep(40 * time.Second)
		s.Heal()
	}},
	{"a host is cut off from the call-only node", true, func(s *site, c app) {
		s.Network().Cut(s.Address(1), c.node.ID().Address)
		s.Network().Cut(c.node.ID().Address, s.Address(1))
		time.Sleep(15 * time.Second)
		s.Network().Heal(s.Address(1), c.node.ID().Address)
		s.Network().Heal(c.node.ID().Address, s.Address(1))
	}},
	{"each node loses the database in turn", false, func(s *site, _ app) {
		for _, c := range s.conns {
			c.isDown.Store(true)
			time.Sleep(8 * time.Second)
			c.isDown.Store(false)
			time.Sleep(4 * time.Second)
		}
	}},
	{"the database is slow", false, func(s *site, _ app) {
		for _, latency := range []time.Duration{900 * time.Millisecond, 2700 * time.Millisecond, 2 * time.Millisecond} {
			for _, c := range s.conns {
				c.setLatency(latency)
			}
			time.Sleep(15 * time.Second)
		}
	}},
}

// inTurn stops and restarts the nodes 1 and 2.
func (s *site) inTurn(stop func(i int)) {
	for i := 1; i <= 2; i++ {
		stop(i)
		time.Sleep(5 * time.Second)
		must(s.t, s.Restart(i))
		time.Sleep(15 * time.Second)
	}
}

// A series is one caller's entries for one entity. Its outcomes are indexed by their numbers.
type series struct {
	operation
	caller   app
	id       string
	takes    time.Duration
	timeout  time.Duration
	outcomes []entity.Outcome
}

func (q *series) entry(number int) entry {
	return entry{Number: number, Takes: q.takes, Reject: number%5 == 4}
}

func (q *series) run(ctx context.Context, s *site) {
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(s.t.Context(), q.timeout)
		q.outcomes = append(q.outcomes, q.do(limited, s, q.caller, q.id, q.entry(len(q.outcomes))))
		cancel()
		time.Sleep(800 * time.Millisecond)
	}
}

// check compares the outcomes with the log of the entity.
func (q *series) check(s *site, ev event) {
	k := s.memory
	if q.isDurable {
		k = s.durable
	}
	log := s.applied(k, q.id)
	first := firstOfEach(log)
	if mayRepeat := !q.isDurable && !ev.isGraceful; !mayRepeat && len(first) != len(log) {
		s.t.Errorf("%s: entries are repeated: %v", q.id, log)
	}
	for number, outcome := range q.outcomes {
		isApplied, isRejected := slices.Contains(log, number), q.entry(number).Reject
		isFalse := map[entity.Outcome]bool{
			entity.Succeeded:  !isApplied && (!isRejected || !q.isSend),
			entity.Rejected:   !isRejected,
			entity.NotHandled: isApplied,
		}
		if isFalse[outcome] {
			s.t.Errorf("%s: entry %d was reported as %q, and the entity has applied %v", q.id, number, outcome, log)
		}
	}
	// A call whose outcome is unknown may run again later. A send keeps its place.
	ordered := slices.DeleteFunc(first, func(n int) bool { return q.outcomes[n] != entity.Succeeded && q.name != "send in memory" })
	if !slices.IsSorted(ordered) {
		s.t.Errorf("%s: entries were overtaken: %v", q.id, log)
	}
	if last := q.outcomes[len(q.outcomes)-1]; q.timeout > time.Second && last < entity.Rejected {
		s.t.Errorf("%s: long after the event, the outcome is %q", q.id, last)
	}
}

func TestOutcomes(t *testing.T) {
	for placement, sharding := range placements {
		for _, ev := range events {
			t.Run(name(placement, ev.name), func(t *testing.T) {
				if isQuick := strings.Contains(ev.name, "loads then fail"); !isQuick {
					tier.Need(t, tier.Full)
				}
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { play(newSite(t, sharding()).start(3), ev) })
			})
		}
	}
}

func play(s *site, ev event) {
	callOnly := s.callOnly()
	var all []*series
	for caller, a := range map[string]app{"member": s.App(0), "call-only": callOnly} {
		for _, op := range operations {
			for i, timeout := range []time.Duration{50 * time.Millisecond, 20 * time.Second, time.Minute} {
				takes := []time.Duration{30 * time.Millisecond, 400 * time.Millisecond, 0}[i]
				all = append(all, &series{operation: op, caller: a, id: name(caller, op.name, i), takes: takes, timeout: timeout})
			}
		}
	}
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	var callers sync.WaitGroup
	for _, q := range all {
		callers.Go(func() { q.run(ctx, s) })
	}
	time.Sleep(3 * time.Second)
	ev.strike(s, callOnly)
	time.Sleep(45 * time.Second)
	stop()
	callers.Wait()
	time.Sleep(time.Minute) // for the sends that are still on their way
	for _, q := range all {
		q.check(s, ev)
	}
}
