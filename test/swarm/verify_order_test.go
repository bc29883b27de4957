package swarm

import (
	"maps"
	"slices"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

// serialized reports whether all effects were applied once, so that each has one position.
func (v *verifier) serialized(effects ...*effect) bool {
	return !slices.ContainsFunc(effects, func(a *effect) bool { return a == nil || a.repeats || v.applied(a.id) != 1 })
}

// checkMessageOrder checks that the messages of one account or transaction to another account were handled in the order sent.
func (v *verifier) checkMessageOrder() {
	for i, x := range v.sent {
		for j, y := range v.sent {
			samePair := (x.from.at == y.from.at || x.from.group == y.from.group) && x.to.at == y.to.at
			if !samePair || !v.serialized(x.from, x.to, y.from, y.to) {
				continue
			}
			earlierCommit := v.pos(x.from) < v.pos(y.from) && x.from.group != y.from.group
			earlierInCommit := x.from.group == y.from.group && i < j
			if (earlierCommit || earlierInCommit) && v.pos(x.to) > v.pos(y.to) {
				v.failf("order: a%d has sent %s before %s", x.from.at, x.to.id, y.to.id)
			}
		}
	}
}

// checkCallOrder checks that a transaction's calls to one account ran in the order made, also if they overlapped.
func (v *verifier) checkCallOrder() {
	for i, x := range v.joined {
		for _, y := range v.joined[i+1:] {
			if x.group == y.group && x.at == y.at && v.serialized(x, y) && v.pos(x) > v.pos(y) {
				v.failf("order: the call of %s has overtaken that of %s in %.300v", y.id, x.id, x.group)
			}
		}
	}
}

// precedes reports whether the effect of x is promised to commit before that of y.
func (v *verifier) precedes(x, y *op) bool {
	earlier, later := v.outcomes[x], v.outcomes[y]
	switch {
	case earlier.is != entity.Succeeded || earlier.ended > later.began:
		return false
	case x.kind == "send":
		// A dead letter leaves its key free, so an attempt that is stored late can take effect in its place.
		acknowledgedIsDead := slices.ContainsFunc(v.dead, func(l deliver.DeadLetter) bool {
			return l.Key == x.effect.id && !l.Sent.Before(earlier.lastAttempt)
		})
		mayApplyLate := earlier.inDoubt && acknowledgedIsDead
		return y.kind == "send" && x.n == y.n && !mayApplyLate
	case x.kind == "tell": // one to a transaction is stored first, and so takes another path
		direct := y.kind == "once" || y.kind == "tell" && !y.effect.txn
		return !x.effect.txn && direct && x.n == y.n && earlier.through == later.through
	}
	return true
}

// checkSerialOrder checks that all commits fit one order that respects real time, causes and the logs.
func (v *verifier) checkSerialOrder() {
	after := map[*effect][]*effect{}
	order := func(a, b *effect) {
		if v.serialized(a, b) && a.group != b.group {
			after[a.group] = append(after[a.group], b.group)
		}
	}
	for _, x := range v.ops {
		for _, y := range v.ops {
			if v.precedes(x, y) {
				order(x.effect, y.effect)
			}
		}
	}
	for _, c := range v.causes {
		order(c[0], c[1])
	}
	for _, s := range v.states {
		var last *effect
		for _, entry := range s.Log {
			if a := v.effects[entry]; v.serialized(a) {
				order(last, a)
				last = a
			}
		}
	}
	if cycle := findCycle(after); cycle != nil {
		v.failf("order: no serial order has %v", cycle)
	}
}

// findCycle returns the IDs along a cycle of the graph, or nil.
func findCycle(after map[*effect][]*effect) []string {
	acyclic := map[*effect]bool{}
	var search func(from []*effect, path []string) []string
	search = func(from []*effect, path []string) []string {
		for _, a := range from {
			if acyclic[a] {
				continue
			}
			if i := slices.Index(path, a.id); i >= 0 {
				return append(path[i:], a.id)
			}
			if cycle := search(after[a], append(path, a.id)); cycle != nil {
				return cycle
			}
			acyclic[a] = true
		}
		return nil
	}
	return search(slices.Collect(maps.Keys(after)), nil)
}
