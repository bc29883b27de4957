package swarm

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A scope constrains the effects that are generated at one point of a tree.
type scope struct {
	depth   int
	sure    bool // it must not be rejected
	keyed   bool // it is repeated with a key, so its method must not depend on the version
	repeats bool
	floor   int   // calls that wait go only to accounts from here on, so that plain calls cannot deadlock
	chain   []int // the accounts that wait for it
	group   *effect
	leaf    bool
}

func (p *plan) effect(at int, in scope) *effect {
	a := &effect{id: fmt.Sprint("e", len(p.effects), ";"), at: at, group: in.group, repeats: in.repeats}
	p.effects[a.id] = a
	a.txn = p.on["txn"] && p.oneIn(2)
	if a.group == nil {
		a.group = a
	}
	a.v2 = p.on["deploy"] && !in.keyed && p.oneIn(8)
	a.fail = !in.sure && p.oneIn(16)
	if p.on["flaky"] && p.oneIn(12) {
		a.flaky = 1 + p.random.IntN(2)
	}
	if p.oneIn(8) {
		a.slow = p.upTo(pick(p.random, 5*time.Millisecond, 50*time.Millisecond, 400*time.Millisecond))
	}
	if p.on["unique"] && !in.repeats && p.oneIn(3) {
		a.name, a.contended = a.id, !in.sure && !p.oneIn(3)
		if a.contended {
			a.name = fmt.Sprint("name", p.random.IntN(3))
		}
	}
	if p.on["tickets"] && a.group.txn && !in.leaf && p.oneIn(4) {
		var contended bool
		a.ticket, contended = p.booking(in.sure)
		a.contended = a.contended || contended
	}
	in.chain = append(slices.Clone(in.chain), at)
	for i := 0; a.group.txn && !in.leaf && len(in.chain) < 4 && i < 2 && (a.group == a && i == 0 || p.oneIn(3)); i++ {
		p.join(a, in)
	}
	for i := 0; i < 2 && p.random.IntN(3+2*in.depth*in.depth) < 2 && in.depth < 3; i++ {
		p.addEdge(a, in)
	}
	if a.group.txn && p.oneIn(3) { // its own messages then come between those of its participants
		p.random.Shuffle(len(a.next), func(i, j int) { a.next[i], a.next[j] = a.next[j], a.next[i] })
	}
	a.overlaps, a.finds = p.oneIn(3), p.on["unique"] && p.oneIn(8)
	return a
}

// free returns an account that can be called without a deadlock.
func (p *plan) free(in scope) (at int, ok bool) {
	for _, at := range p.random.Perm(accounts) {
		if at >= in.floor && !slices.Contains(in.chain, at) {
			return at, true
		}
	}
	return 0, false
}

func (p *plan) join(a *effect, in scope) {
	at, ok := p.free(in)
	if !ok {
		return
	}
	e := &edge{via: "join", handled: p.oneIn(6), keyed: !in.repeats && p.oneIn(4)}
	in.group, in.leaf, in.keyed, in.depth = a.group, e.handled, false, in.depth+1
	e.to = p.effect(at, in)
	e.to.balance, e.to.fail = e.to.balance+1+p.random.IntN(9), e.to.fail || e.handled
	if !e.handled {
		a.balance -= e.to.balance + balanceBelow(e.to)
		e.to.swap = p.on["unique"] && at%2 == a.at%2 && len(e.to.next) == 0 && e.to.name == "" && !in.repeats && p.oneIn(2)
	}
	a.next = append(a.next, e)
	if p.on["messages"] && in.depth == 1 && p.oneIn(4) { // both send to one account
		last, to := scope{depth: 3, sure: true, leaf: true, repeats: in.repeats}, p.random.IntN(accounts)
		for _, sender := range []*effect{a, e.to} {
			sender.next = append(sender.next, &edge{via: "send", to: p.effect(to, last)})
		}
	}
}

func balanceBelow(a *effect) (sum int) {
	for _, e := range a.next {
		if e.via == "join" && !e.handled {
			sum += e.to.balance + balanceBelow(e.to)
		}
	}
	return sum
}

func (p *plan) addEdge(a *effect, in scope) {
	var kinds []string
	for feature, more := range map[string]string{
		"messages": "send send later", "reminders": "remind", "timers": "timer", "tasks": "task task unawaited", "requests": "request",
		"nested": "call", "flows": "run await", "signals": "signal",
	} {
		if p.on[feature] {
			kinds = append(kinds, strings.Fields(more)...)
		}
	}
	if len(kinds) == 0 {
		return
	}
	slices.Sort(kinds)
	e := &edge{via: pick(p.random, kinds...), delay: p.upTo(pick(p.random, 20*time.Millisecond, 3*time.Second))}
	if in.repeats && slices.Contains([]string{"remind", "timer", "call", "run", "await"}, e.via) {
		return
	}
	next, anywhere := scope{depth: in.depth + 1, sure: in.repeats, repeats: in.repeats}, p.random.IntN(accounts)
	sure, keyed := next, next
	sure.sure, keyed.sure, keyed.keyed = true, true, true
	switch e.via {
	case "send", "later":
		e.to = p.effect(anywhere, next)
	case "signal":
		e.to = p.effect(anywhere, sure)
	case "remind", "timer":
		e.to = p.effect(a.at, sure)
	case "task":
		e.job, e.to = p.job(keyed, p.oneIn(2)), p.effect(a.at, sure)
		e.job.alwaysFails = e.job.effect == nil && p.oneIn(3)
	case "unawaited":
		e.job = p.job(keyed, !p.oneIn(3))
		e.job.alwaysFails = e.job.effect == nil
	case "request":
		e.callee, e.to = p.effect(anywhere, next), p.effect(a.at, sure)
	case "run":
		e.flow = p.flow(next, true)
	case "await":
		e.flow, e.to = p.flow(next, true), p.effect(a.at, sure)
	case "call":
		keyed.floor, keyed.chain = max(in.floor, a.at+1), in.chain
		at, ok := p.free(keyed)
		if !ok || a.group.txn {
			return
		}
		e.to = p.effect(at, keyed)
	}
	a.next = append(a.next, e)
	if slices.Contains([]string{"remind", "timer", "task", "request", "await"}, e.via) && p.on["messages"] && !in.repeats && p.oneIn(3) {
		p.addCanceller(a, e)
	}
}

// addCanceller has a delayed message cancel the work of an edge, directly or as a participant of a transaction.
func (p *plan) addCanceller(a *effect, e *edge) {
	last := scope{depth: 3, sure: true, leaf: true}
	first := p.effect(a.at, last)
	first.cancels, e.canceller = e, first
	if p.on["txn"] && p.oneIn(2) {
		first = p.effect((a.at+1+p.random.IntN(accounts-1))%accounts, last)
		first.txn, first.next, e.canceller.group = true, []*edge{{via: "join", to: e.canceller}}, first
	}
	a.next = append(a.next, &edge{via: "later", to: first, delay: pick(p.random, e.delay, p.upTo(2*e.delay))})
}

func (p *plan) job(in scope, calls bool) *job {
	j := &job{id: fmt.Sprint("j", len(p.jobs)), takes: p.upTo(pick(p.random, 10*time.Millisecond, 500*time.Millisecond, 2*time.Second))}
	p.jobs[j.id] = j
	j.fails, j.stream = pick(p.random, 0, 0, 0, 1, 2), p.on["streams"] && p.oneIn(2)
	if p.on["limits"] && !p.oneIn(4) {
		j.key = pick(p.random, "x", "y")
	}
	if calls {
		j.effect = p.effect(p.random.IntN(accounts), in)
	}
	return j
}

func (p *plan) flow(in scope, top bool) *flow {
	f := &flow{id: fmt.Sprint("f", len(p.flows), ";")}
	p.flows[f.id] = f
	in = scope{depth: max(in.depth, 1) + 1, sure: true, repeats: in.repeats}
	if top && p.on["control"] && !p.oneIn(4) {
		f.control = pick(p.random, "cancel", "cancel restart", "terminate", "terminate restart", "fail", "fail restart")
		f.fail, f.after, in.repeats = strings.HasPrefix(f.control, "fail"), p.upTo(pick(p.random, 100*time.Millisecond, 3*time.Second)), true
	}
	keyed := in
	keyed.keyed = true
	for i := range 1 + p.random.IntN(4) {
		s := &step{kind: pick(p.random, "call", "call", "step", "step", "sleep", "each", "race", "child", "sweep", "continue"), delay: p.upTo(time.Second)}
		switch {
		case s.kind == "call":
			s.effects = []*effect{p.effect(p.random.IntN(accounts), in)}
		case s.kind == "step":
			s.jobs = []*job{p.job(keyed, true)}
		case s.kind == "each":
			s.jobs = []*job{p.job(keyed, true), p.job(keyed, true), p.job(keyed, true)}
		case s.kind == "race":
			s.jobs = []*job{p.job(keyed, false)}
			s.jobs[0].stream = false
		case s.kind == "child" && in.depth < 4:
			s.flow = p.flow(in, false)
		case s.kind == "sweep" && p.on["sweeps"]:
			s.jobs = []*job{p.job(keyed, false)}
			s.jobs[0].stream = false
			for at := 0; at < accounts; at += 2 {
				s.effects = append(s.effects, p.effect(at, keyed))
			}
		case s.kind == "continue" && (i == 0 || !in.repeats): // it drops the compensations
		default:
			s.kind = "sleep"
		}
		f.steps = append(f.steps, s)
	}
	return f
}
