package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

const errRefused = entity.Error("refused")

// An Account logs the effects that were applied to it.
type Account struct {
	Log     []string
	Balance int
	Name    string
	Online  []string
	Open    []Open
}

// An Open is a task, a request or a run whose result the account waits for.
type Open struct {
	Task   entity.TaskID
	Effect string
}

// A Change is an account's only event.
type Change struct {
	Entry   string    `cbor:",omitempty"`
	Balance int       `cbor:",omitempty"`
	Name    *string   `cbor:",omitempty"`
	Online  *[]string `cbor:",omitempty"`
	Opened  *Open     `cbor:",omitempty"`
	Closed  string    `cbor:",omitempty"`
}

func (s *Account) apply(c Change) {
	s.Balance += c.Balance
	if c.Entry != "" {
		s.Log = append(s.Log, c.Entry)
	}
	if c.Name != nil {
		s.Name = *c.Name
	}
	if c.Online != nil {
		s.Online = slices.Clone(*c.Online)
	}
	if c.Opened != nil {
		s.Open = append(s.Open, *c.Opened)
	}
	s.Open = slices.DeleteFunc(s.Open, func(o Open) bool { return string(o.Task) == c.Closed })
}

func (s *Account) summary(entity.None) (Summary, error) {
	p := Summary{Len: len(s.Log), Balance: s.Balance, Name: s.Name, Online: slices.Clone(s.Online)}
	if p.Len > 0 {
		p.Last = s.Log[p.Len-1]
	}
	return p, nil
}

func idOf(at int) string { return fmt.Sprint("a", at) }

// numberOf returns the digit in the ID of an account or a ticket.
func numberOf(id string) int { return int(id[1] - '0') }

// An accountType is one of the two types of accounts.
type accountType struct {
	typ               *entity.Type[Account]
	client            *entity.Client[Account]
	do                map[variant]entity.Op[Account, Arg, Reply]
	done              map[bool]entity.Op[Account, entity.Result[Reply], Reply]
	summary           entity.ViewOp[Account, entity.None, Summary]
	all               entity.ViewOp[Account, entity.None, Account]
	audit             entity.Op[Account, entity.None, Audit]
	idle              entity.Op[Account, string, entity.None]
	push              entity.PushOp[Account, Pushed]
	byName, byBalance *entity.Index[Account, Summary]
}

// A variant selects one of the methods that apply an effect.
type variant struct{ txn, v2 bool }

func (a *app) declareAccounts(i int) {
	k, options := &a.kinds[i], []entity.Option{entity.Codec(a.codec())}
	switch {
	case i == 1:
		options = append(options, entity.Event[Change]("change"), entity.SnapshotEvery(a.options.snapshotEvery))
		if !a.on["watch"] { // a watch of events needs all of them
			options = append(options, entity.KeepEvents(a.options.keepEvents))
		}
		k.typ = entity.EventSourced("sourced", func(s *Account, e any) {
			_ = a.misbehave(a.ctx, eventHandler) // it cannot fail
			s.apply(e.(Change))
		}, options...)
	case a.on["projection"] || a.options.changes:
		k.typ = entity.Stored[Account]("stored", append(options, entity.Changes(), entity.KeepEvents(a.options.keepEvents))...)
	default:
		k.typ = entity.Stored[Account]("stored", options...)
	}
	do := func(s *Account, c entity.Ctx, arg Arg) (Reply, error) { return a.perform(s, c, i, arg) }
	done := func(s *Account, c entity.Ctx, r entity.Result[Reply]) (Reply, error) { return a.result(s, c, i, r) }
	k.do = map[variant]entity.Op[Account, Arg, Reply]{{}: entity.Method(k.typ, "do", do)}
	k.done = map[bool]entity.Op[Account, entity.Result[Reply], Reply]{false: entity.Method(k.typ, "done", done)}
	k.idle = entity.Method(k.typ, "idle", a.idle)
	k.summary = entity.View(k.typ, "summary", func(s *Account, none entity.None) (Summary, error) {
		if err := a.misbehave(a.ctx, accountView); err != nil {
			return Summary{}, err
		}
		return s.summary(none)
	}).Optimistic()
	k.all = entity.View(k.typ, "all", func(s *Account, _ entity.None) (Account, error) { return *s, nil })
	if a.on["txn"] {
		k.do[variant{txn: true}] = entity.Transaction(k.typ, "txn", do)
		k.done[true] = entity.Transaction(k.typ, "txnDone", done)
		k.audit = entity.Transaction(k.typ, "audit", a.audit)
	}
	if a.version == 2 {
		k.do[variant{v2: true}] = entity.Method(k.typ, "do2", do)
		if a.on["txn"] {
			k.do[variant{txn: true, v2: true}] = entity.Transaction(k.typ, "txn2", do)
		}
		k.byBalance = entity.NewIndex(k.typ, "balance", func(s *Account) ([]entity.IndexKey, Summary) {
			_ = a.misbehave(a.ctx, indexFunction) // it cannot fail
			p, _ := s.summary(entity.None{})
			return []entity.IndexKey{{s.Balance}}, p
		}).PlainKeys()
	}
	if a.on["unique"] {
		k.byName = entity.NewIndex(k.typ, "name", func(s *Account) (keys []entity.IndexKey, _ Summary) {
			if s.Name != "" {
				keys = []entity.IndexKey{{s.Name}}
			}
			p, _ := s.summary(entity.None{})
			return keys, p
		}).Unique().PlainKeys()
	}
	if a.on["live"] {
		a.declareConnections(i)
	}
}

func (a *app) declareConnections(i int) {
	k := &a.kinds[i]
	k.push = entity.Push[Pushed](k.typ, "entry")
	entity.OnPresence(k.typ, func(s *Account, c entity.Ctx, present []Guest) error {
		if err := a.misbehave(c, presenceHandler); err != nil {
			return err
		}
		if now := names(present); !slices.Equal(now, s.Online) {
			a.change(s, c, i, Change{Online: &now})
		}
		return nil
	})
	entity.OnActivate(k.typ, func(_ *Account, c entity.Ctx) (func(), error) { return a.activate(c) })
	if a.options.admits {
		entity.OnConnect(k.typ, func(_ *Account, c entity.Ctx, _ Guest) error { return a.misbehave(c, admission) })
	}
}

func (a *app) method(of *effect) entity.Op[Account, Arg, Reply] {
	return a.kinds[of.at%2].do[variant{of.txn, of.v2 && a.version == 2}]
}

func (a *app) change(s *Account, c entity.Ctx, kind int, change Change) {
	if kind == 0 {
		s.apply(change)
	} else {
		c.Emit(change)
	}
	if change.Entry != "" && a.on["live"] {
		a.kinds[kind].push(c, Pushed{len(s.Log), change.Entry})
	}
}

// perform is the body of every method of an account.
func (a *app) perform(s *Account, c entity.Ctx, kind int, arg Arg) (Reply, error) {
	a.waitWhileFrozen()
	if arg.Mark {
		a.change(s, c, kind, Change{Entry: arg.Effect})
		return Reply{Pos: len(s.Log)}, nil
	}
	a.checkDue(arg.Effect, arg.Due)
	x, was := a.effects[arg.Effect], s.Name
	mayRepeat := x.group.txn || x.repeats || x.fail || x.contended || a.on["nested"]
	if a.faultless() && !mayRepeat && !a.firstTime("run "+x.id) {
		a.failf("repeated: without a failure, the method has run again: %.200v", x)
	}
	change := Change{Entry: x.id, Balance: x.balance}
	if x.swap {
		change.Name = &arg.Give
	} else if x.name != "" {
		change.Name = &x.name
	}
	a.change(s, c, kind, change)
	reply := Reply{Pos: len(s.Log), Was: was}
	if x.cancels != nil {
		a.cancel(s, c, kind, x.cancels)
	}
	if b := x.ticket; b != nil {
		if err := a.bookOrDrop(c, *b); err != nil && !errors.Is(err, entity.ErrNotFound) {
			return reply, err
		}
	}
	if err := a.findCaller(c, x, a.effects[arg.Caller]); err != nil {
		return reply, err
	}
	if err := a.followAll(s, c, kind, x); err != nil {
		return reply, err
	}
	time.Sleep(x.slow)
	if err := a.misbehave(c, accountMethod); err != nil {
		return reply, err
	}
	switch {
	case x.flaky == 1 && a.firstTime(x.id):
		panic("a planned panic")
	case x.flaky == 2 && a.firstTime(x.id):
		return reply, fmt.Errorf("%w: planned", entity.ErrTemporary)
	case x.fail:
		return reply, errRefused
	}
	return reply, nil
}

func (a *app) cancel(s *Account, c entity.Ctx, kind int, e *edge) {
	if e.via == "remind" {
		c.CancelReminder(e.to.id)
	} else if e.via == "timer" {
		c.Cancel(e.to.id)
	} else if i := slices.IndexFunc(s.Open, func(o Open) bool { return o.Effect == e.to.id }); i >= 0 {
		c.CancelTask(s.Open[i].Task)
		a.change(s, c, kind, Change{Closed: string(s.Open[i].Task)})
	}
}

// follow uses the feature of an edge to cause its effect.
func (a *app) follow(s *Account, c entity.Ctx, kind int, from *effect, e *edge) (err error) {
	if e.via == "run" {
		return a.flow.On(c).Start(c, e.flow.id, RunInput{Flow: e.flow.id})
	}
	if e.via == "unawaited" {
		a.taskFor(e.job).Start(c, e.job.id)
		return nil
	}
	method, to, id, arg := a.method(e.to), a.kinds[e.to.at%2].typ.On(c), idOf(e.to.at), Arg{Effect: e.to.id}
	delayed := Arg{Effect: e.to.id, Due: time.Now().Add(e.delay).UnixMicro()}
	var task entity.TaskID
	done := a.kinds[kind].done[e.to.txn]
	switch e.via {
	case "join":
		var r Reply
		if e.to.swap {
			arg.Give = s.Name
		}
		if from.name != "" && s.Name == from.name { // not after a swap, or if the codec has refused the event
			arg.Caller = from.id
		}
		ctx := context.Context(c)
		if e.keyed {
			ctx = entity.WithKey(c, arg.Effect)
		}
		r, err = method(ctx, to, id, arg)
		if e.handled && errors.Is(err, errRefused) {
			return nil
		} else if err == nil && e.to.swap {
			a.change(s, c, kind, Change{Name: &r.Was})
		}
	case "call":
		_, err = method(entity.WithKey(c, arg.Effect), to, id, arg)
	case "send":
		err = method.Send(c, to, id, arg)
	case "later":
		err = method.SendAt(c, to, id, time.Now().Add(e.delay), delayed)
	case "signal":
		err = a.signal.SendOrStart(c, a.collector.On(c), fmt.Sprint("collector", e.to.at%2), 0, arg.Effect)
	case "remind":
		method.Remind(c, arg.Effect, deliver.After(e.delay), delayed)
	case "timer":
		method.After(c, arg.Effect, e.delay, delayed)
	case "task":
		task = entity.Start(c, a.taskFor(e.job), e.job.id, done)
	case "request":
		task = entity.Request(c, a.method(e.callee), idOf(e.callee.at), Arg{Effect: e.callee.id}, done)
	case "await":
		task, err = workflow.Request(c, a.flow, e.flow.id, RunInput{Flow: e.flow.id}, done)
	}
	if task != "" {
		a.change(s, c, kind, Change{Opened: &Open{task, e.to.id}})
	}
	return err
}

// result handles the result of a task, a request or a run.
func (a *app) result(s *Account, c entity.Ctx, kind int, r entity.Result[Reply]) (Reply, error) {
	i := slices.IndexFunc(s.Open, func(o Open) bool { return o.Task == r.Task })
	if i < 0 {
		return a.perform(s, c, kind, Arg{Effect: "stray result of " + string(r.Task), Mark: true})
	}
	id := s.Open[i].Effect
	change := Change{Closed: string(r.Task)}
	if r.Err != nil {
		change.Entry = id + "!"
		a.note(id+"!", r.Err.Error())
	}
	reply, err := a.perform(s, c, kind, Arg{Effect: id})
	a.change(s, c, kind, change)
	return reply, err
}

// audit reads everything in one transaction. While it holds all locks, the indexes must equal the states.
func (a *app) audit(s *Account, c entity.Ctx, _ entity.None) (found Audit, err error) {
	for at := range accounts {
		k := &a.kinds[at%2]
		p, _ := s.summary(entity.None{})
		if idOf(at) != c.ID() {
			p, err = k.summary(c, k.typ.On(c), idOf(at), entity.None{})
			if err != nil {
				return found, err
			}
		}
		found.Accounts = append(found.Accounts, p)
	}
	for n := 0; a.on["tickets"] && n < tickets; n++ {
		t, err := a.ticket(c, a.tickets.On(c), fmt.Sprint("t", n), entity.None{})
		if err == nil {
			found.Seats = append(found.Seats, fmt.Sprintf("t%d=%s", n, t.Seat))
		} else if !errors.Is(err, entity.ErrNotFound) {
			return found, err
		}
	}
	for i := 0; a.on["unique"] && i < 2; i++ {
		for e, err := range a.kinds[i].byName.Find(c, a.kinds[i].typ.On(c), entity.IndexQuery{}) {
			if err != nil {
				return found, fmt.Errorf("%w: %s", entity.ErrTemporary, err.Error())
			}
			found.Names = append(found.Names, fmt.Sprint(e.ID, e.Value))
		}
	}
	if a.on["tickets"] {
		for e, err := range a.bySeat.Find(c, a.tickets.On(c), entity.IndexQuery{}) {
			if err != nil {
				return found, fmt.Errorf("%w: %s", entity.ErrTemporary, err.Error())
			}
			found.Taken = append(found.Taken, e.ID+"="+e.Value)
		}
	}
	return found, nil
}
