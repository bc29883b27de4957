//go:build full || acceptance

package swarm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// undoable lists the effects of an order before its shipment. The debit is a call of an entity, and the others are steps.
var undoable = []string{"reserve", "debit", "charge"}

// An order is the plan of one run, and what is known of it.
type order struct {
	id      string
	undo    string // its compensations are registered "before" or "after" each effect, or as a "joint" one, or not at all
	trouble string // until it is mended: "bank timeout", "carrier down", "carrier refuses" or none
	delay   time.Duration
	placed  time.Time

	// The simulation's mutex guards these.
	started, mended, operated, unchecked bool
	announced                            map[string]bool // the stored steps that confirmed previews have listed
	unstored                             string          // the name of a charge that may not be stored yet
	renamedInFlight                      int             // how often another name has followed such a charge
	reached                              []string        // see reach; a restore takes this back
	reachedAtBackup                      []string
}

// reach records that the run knows of an effect: its step has called the bank, or the run has registered its
// compensation ahead of the step. The caller holds the simulation's mutex.
func (o *order) reach(effect string) {
	if !slices.Contains(o.reached, effect) {
		o.reached = append(o.reached, effect)
	}
}

// forgot reports whether the run cannot know of an effect. The bank has such an effect only if its step began after a
// backup that was then restored, and the run has not reached that step again. The debit is in the store, and so goes
// back with it.
func (o *order) forgot(effect string) bool {
	return effect != "debit" && !slices.Contains(o.reached, effect)
}

// A Receipt is the result of a step. That of a bad release cannot be encoded.
type Receipt struct{ broken bool }

func (r Receipt) MarshalBinary() ([]byte, error) {
	if r.broken {
		return nil, errors.New(bugText)
	}
	return []byte("receipt"), nil
}

func (*Receipt) UnmarshalBinary([]byte) error { return nil }

type ordersAPI struct {
	ledgers recordType
	enter   recordOp
	runs    *workflow.Runs[string, none]
}

func (s *shop) joinOrders() (err error) {
	t := entity.Stored[Record]("ledger", entity.KeyTTL(keyTTL), entity.Codec(s.codec))
	s.enter = entity.Method(t, "enter", (*Record).add)
	options := []workflow.Option{workflow.Codec(s.codec), workflow.Retention(keyTTL), workflow.StepDefaults(entity.Backoff(200*time.Millisecond, 5*time.Second))}
	s.runs, err = workflow.New("checkout", s.checkout, options...).Join(s.node, s.sharding)
	return errors.Join(err, s.ledgers.join(s, t))
}

func (s *shop) checkout(w workflow.Ctx, id string) (none, error) {
	o := s.life.orderOf(id)
	register := func(when string, effects ...string) {
		if o.undo != when {
			return
		}
		w.OnFailure("compensate "+effects[0], func(w workflow.Ctx) (err error) {
			for _, effect := range effects {
				err = errors.Join(err, s.perform(w, o, "undo "+effect))
			}
			return err
		})
		if when == "before" {
			s.life.locked(func() { o.reach(effects[0]) })
		}
	}
	for _, effect := range undoable {
		register("before", effect)
		if err := s.perform(w, o, effect); err != nil {
			return none{}, err
		}
		register("after", effect)
	}
	register("joint", undoable...)
	if err := s.perform(w, o, "pack"); err != nil {
		return none{}, err
	}
	if err := workflow.Sleep(w, "wait", o.delay); err != nil {
		return none{}, err
	}
	if s.code.bug == "panic" {
		panic(bugText)
	}
	return none{}, s.perform(w, o, "ship")
}

// perform has an effect, in a step or a call with this release's name for it.
func (s *shop) perform(w workflow.Ctx, o *order, effect string) (err error) {
	name, options := effect, []entity.Option{}
	switch effect {
	case "debit":
		name = s.code.debit
	case "charge":
		name = s.code.charge
		if o.trouble == "bank timeout" {
			options = append(options, entity.Attempts(2))
		}
	}
	if strings.HasSuffix(effect, "debit") {
		_, err = workflow.Call(w, name, s.enter, o.id, effect)
	} else {
		_, err = workflow.Step(w, name, func(ctx context.Context) (Receipt, error) {
			return Receipt{s.code.bug == "result" && effect == "charge"}, s.callBank(ctx, o, name, effect)
		}, options...)
	}
	return err
}

func (s *shop) callBank(ctx context.Context, o *order, name, effect string) error {
	l, trouble := s.life, s.life.troubleOf(o)
	switch {
	case s.conn.Dead.Load(), effect == "ship" && trouble == "carrier down":
		return errors.New("no connection")
	case effect == "ship" && trouble == "carrier refuses":
		return entity.Permanent(errRefused)
	}
	var isNew, unchecked bool
	l.locked(func() {
		isNew, unchecked = l.bank.book(entity.TaskKey(ctx), o.id, effect), o.unchecked
		o.reach(effect)
		if effect == "charge" && isNew {
			if o.unstored != "" && o.unstored != name { // a replay knows only stored steps
				o.renamedInFlight++
			}
			o.unstored = name
		} else if effect == "pack" {
			o.unstored = ""
		}
	})
	if isNew {
		l.eventf(o.id, "%s on node %d", name, s.index)
	}
	if effect == "ship" && isNew && !unchecked && l.balance(o.id, "reserve").standing() == 0 {
		l.failf("shipped: %s has no reservation", o.id)
	}
	if effect == "charge" && trouble == "bank timeout" {
		return context.DeadlineExceeded
	}
	return sleep(ctx, 100*time.Millisecond)
}

func (l *lifetime) orderOf(id string) (o *order) {
	l.locked(func() { o = l.orders[slices.IndexFunc(l.orders, func(o *order) bool { return o.id == id })] })
	return o
}

func (l *lifetime) troubleOf(o *order) (trouble string) {
	l.locked(func() {
		if !o.mended {
			trouble = o.trouble
		}
	})
	return trouble
}

func (l *lifetime) placeOrder(random *rand.Rand) {
	o := &order{
		id: fmt.Sprintf("order-%08x", random.Uint32()), undo: pick(random, "", "before", "after", "joint"), placed: time.Now(),
		trouble: pick(random, "", "", "", "bank timeout", "carrier refuses", "carrier refuses", "carrier down"),
		delay:   pick(random, time.Millisecond, time.Second, 100*time.Second), announced: map[string]bool{},
	}
	l.locked(func() { l.orders = append(l.orders, o) })
	what := fmt.Sprintf("start with undo %q, trouble %q and delay %v", o.undo, o.trouble, o.delay)
	outcome := l.request(random, o.id, what, o.id, func(ctx context.Context, s *shop) error { return s.runs.Start(ctx, o.id, o.id) })
	l.locked(func() { o.started = outcome == entity.Succeeded })
}

// checkOrders compares each run's status with its effects.
func (l *lifetime) checkOrders(s *shop) {
	for _, o := range l.orders {
		var run workflow.Run
		l.mustAnswer(o.id, func(ctx context.Context) (err error) {
			run, err = s.runs.Status(ctx, o.id)
			if mayBeGone := !o.started || time.Since(o.placed) > keyTTL; mayBeGone && errors.Is(err, workflow.ErrNotFound) {
				return nil
			}
			if run.Status == workflow.Failed || run.Status == workflow.Cancelled {
				if _, result := s.runs.Result(ctx, o.id); entity.OutcomeOf(result) != entity.Rejected {
					l.failf("outcome: %s has ended, but its result is %v: %v", o.id, entity.OutcomeOf(result), result)
				}
			}
			return err
		})
		if o.unchecked {
			continue
		}
		ledger := newBank()
		for i, entry := range l.entriesOf(s.ledgers, o.id) {
			ledger.book(fmt.Sprint(i), o.id, entry)
		}
		l.checkEffect(o, run.Status, "debit", ledger.balances[[2]string{o.id, "debit"}])
		for _, effect := range []string{"reserve", "charge", "ship"} {
			l.checkEffect(o, run.Status, effect, l.balance(o.id, effect))
		}
	}
}

func (l *lifetime) checkEffect(o *order, status workflow.Status, effect string, b balance) {
	repeats, forgotten := 0, false
	l.locked(func() {
		forgotten = o.forgot(effect)
		for step := range o.announced {
			if strings.HasPrefix(step, effect) {
				repeats++
			}
		}
		if effect == "charge" {
			repeats += o.renamedInFlight
		}
	})
	hasResult := effect != "charge" || o.trouble != "bank timeout"
	compensated := (status == workflow.Failed || status == workflow.Cancelled) && (o.undo == "before" || o.undo == "after" && hasResult)
	switch {
	case b.made > 1+repeats:
		l.failf("twice: %s has had its %s %d times, and previews have announced %d repeats", o.id, effect, b.made, repeats)
	case status == workflow.Succeeded && b.standing() == 0:
		l.failf("lost: %s has succeeded without its %s: %+v", o.id, effect, b)
	case compensated && !forgotten && b.standing() > repeats:
		l.failf("refund: %s is %s, but its %s stands: %+v", o.id, status, effect, b)
	}
}
