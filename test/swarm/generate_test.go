package swarm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/sbr"
)

func newPlan(seed uint64, force map[string]bool) *plan {
	p := &plan{
		seed: seed, on: map[string]bool{}, random: rand.New(rand.NewPCG(seed, 1)),
		effects: map[string]*effect{}, jobs: map[string]*job{}, flows: map[string]*flow{},
	}
	features, faults, graceful := pick(p.random, 30, 50, 70, 90), pick(p.random, 10, 20, 35), p.oneIn(6)
	for _, f := range allFeatures {
		p.on[f] = p.random.IntN(100) < features
	}
	p.on["txn"], p.on["ring"], p.on["tight"], p.on["cipher"] = !p.oneIn(8), p.oneIn(4), p.oneIn(3), p.oneIn(3)
	for _, f := range allFaults {
		p.on[f] = p.random.IntN(100) < faults && !graceful || graceful && slices.Contains(gracefulFaults, f) && !p.oneIn(3)
	}
	p.on["sequences"], p.on[atCommit] = graceful || !p.oneIn(3), !graceful && p.oneIn(3)
	p.on[relayed], p.on["slowLink"] = seed%5 == 1, seed%5 > 2
	p.on[large] = seed%20 == 12
	p.on[long] = !graceful && p.oneIn(2)
	for name, on := range force {
		p.on[name] = on
	}
	p.on["codecOutage"], p.on["codecBlips"] = p.on["codecOutage"] && p.on["cipher"], p.on["codecBlips"] && p.on["cipher"]
	p.nodes, p.shards = pick(p.random, 3, 3, 3, 4), pick(p.random, 1, 3, 4)
	if p.on[large] {
		p.nodes, p.shards, p.on["deploy"] = 10+int(seed%3), 4*p.shards, true
	}
	p.addFaults()
	if p.on[long] {
		p.addLongFaults(force)
	}
	p.addOps()
	p.addFinalChecks()
	p.chooseOptions()
	if p.on["sequences"] {
		p.addSequences()
	}
	if p.on["trips"] {
		p.addTrips()
	}
	for i := 0; p.on[atCommit] && i < 3; i++ { // it has many more variants than the other faults
		p.faults = append(p.faults, fault{at: p.upTo(loadDuration), kind: atCommit, n: p.random.IntN(1000)})
	}
	return p
}

func (p *plan) chooseOptions() {
	byLastByte := placement.Together{Group: func(id string) string { return id[max(len(id)-1, 0):] }}
	p.options = typeOptions{
		changes: p.oneIn(2), snapshotEvery: pick(p.random, 1, 7, 20), keepEvents: pick(p.random, 0, 1, 3, 17),
		sourcedTallies: p.oneIn(2), atMostOnce: p.oneIn(5),
		spreadSingleton: p.oneIn(2), leasedSingleton: p.oneIn(3),
		projectionWorkers: pick(p.random, 1, 1, 4), admits: p.oneIn(2), shortTimeouts: p.oneIn(2),
	}
	p.options.noFastFailover = p.oneIn(4) && !p.on[relayed]
	if p.oneIn(4) && !p.on["ring"] {
		p.options.placement = pick(p.random, placement.Together{}, byLastByte)
	}
	if p.oneIn(4) && !p.on[relayed] {
		p.options.downing = pick[sbr.Strategy](p.random, sbr.KeepMajority{}, sbr.KeepMajority{}, sbr.KeepOldest{DownIfAlone: true})
	}
}

func (p *plan) oneIn(in int) bool { return p.random.IntN(in) == 0 }

func (p *plan) upTo(d time.Duration) time.Duration {
	return time.Duration(p.random.Int64N(int64(d))) + 1
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

func (p *plan) addFaults() {
	kinds := p.enabled(allFaults)
	for i := 0; len(kinds) > 0 && i < pick(p.random, 4, 8, 12); i++ {
		s := fault{
			at: p.upTo(loadDuration), lasts: p.upTo(pick(p.random, time.Second, 4*time.Second, 12*time.Second)),
			kind: pick(p.random, kinds...), node: p.random.IntN(p.nodes), n: p.random.IntN(1000),
		}
		if s.kind == "overload" { // long enough for refusals, and short enough to stay cheap
			s.lasts = min(6*time.Second+s.lasts, 12*time.Second)
		}
		p.faults = append(p.faults, s)
		for j := 0; s.kind == "move" && j < 4; j++ {
			p.faults = append(p.faults, fault{p.upTo(loadDuration), 0, "move", p.random.IntN(p.nodes), p.random.IntN(1000)})
		}
	}
	slices.SortFunc(p.faults, func(a, b fault) int { return int(a.at - b.at) })
}

// moment prefers the time around a fault, and makes bursts.
func (p *plan) moment() time.Duration {
	switch {
	case len(p.ops) > 0 && (p.oneIn(3) || p.on["hot"] && !p.oneIn(5)):
		return p.ops[len(p.ops)-1].at + p.upTo(5*time.Millisecond)
	case len(p.faults) > 0 && p.oneIn(2):
		s := pick(p.random, p.faults...)
		if p.oneIn(4) { // a request also meets the timeouts that the fault causes, and the recovery
			s.at += pick(p.random, s.lasts, p.upTo(s.lasts+1))
		}
		return max(0, s.at+p.upTo(pick(p.random, 30*time.Millisecond, time.Second, 2*time.Second))-pick(p.random, 25*time.Millisecond, 500*time.Millisecond))
	}
	return p.upTo(loadDuration)
}

func (p *plan) addOps() {
	kinds := strings.Fields("call call call call once tell tell view view find")
	for feature, more := range map[string]string{
		"messages": "send send durable", "txn": "audit", "flows": "start", "cache": "cached cached cached", "live": "listen", "watch": "watch",
		"room": "say say enter", "tickets": "book book ticket ticket",
	} {
		if p.on[feature] {
			kinds = append(kinds, strings.Fields(more)...)
		}
	}
	slices.Sort(kinds)
	for range 7 * len(kinds) {
		o := &op{at: p.moment(), kind: pick(p.random, kinds...), node: p.random.IntN(p.nodes), n: p.random.IntN(accounts)}
		o.takes = pick(p.random, 300*time.Millisecond, 2*time.Second, 8*time.Second, 30*time.Second)
		if n := len(p.ops); n > 0 && p.oneIn(3) {
			o.node, o.n = p.ops[n-1].node, p.ops[n-1].n
		}
		switch o.kind {
		case "call", "once", "tell", "send", "durable":
			o.effect = p.effect(o.n, scope{keyed: true})
			o.effect.v2 = p.on["deploy"] && p.oneIn(8)
		case "start":
			o.flow = p.flow(scope{}, true)
		case "book":
			o.booking, _ = p.booking(false)
		}
		p.ops = append(p.ops, o)
	}
}

func (p *plan) booking(sure bool) (b *booking, contended bool) {
	n := p.random.IntN(tickets)
	b = &booking{ID: fmt.Sprint("t", n), Seat: fmt.Sprint("own", n), Drop: n >= 2 && p.oneIn(2), Task: p.on["tasks"] && p.oneIn(3)}
	contended = !sure && p.oneIn(2)
	if contended {
		b.Seat = fmt.Sprint("seat", p.random.IntN(2))
	}
	return b, contended
}

// addFinalChecks adds what the verifier runs at the end: steps that need all permits, and a
// transaction that must wake every watch.
func (p *plan) addFinalChecks() {
	for i := range totalPermits {
		id := fmt.Sprint("probe", i)
		probe := &job{takes: probeTakes, key: []string{"x", "y"}[(int(p.seed)+i)%2]}
		p.flows[id] = &flow{id: id, steps: []*step{{kind: "step", jobs: []*job{probe}}}}
	}
	all := &effect{id: "all", txn: true}
	all.group = all
	p.effects[all.id] = all
	for at := 1; at < accounts; at++ {
		a := &effect{id: fmt.Sprint("all", at), at: at, group: all}
		p.effects[a.id] = a
		all.next = append(all.next, &edge{via: "join", to: a})
	}
}
