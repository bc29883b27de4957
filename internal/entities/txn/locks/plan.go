package locks

import "slices"

// seniorAfter is the number of executions after which a transaction is a senior.
const seniorAfter = 3

// A Plan is what an initiator knows of its transaction's locks, over all executions.
type Plan struct {
	known      []Key // in order
	held       []Key // by the current execution, in order
	exclusive  []Key
	began      Rank
	executions int
}

// NewPlan begins with the initiator's own entity. If began is 0, the transaction never becomes a senior.
func NewPlan(own Key, began Rank) Plan {
	return Plan{known: []Key{own}, exclusive: []Key{own}, began: began}
}

// Begin starts an execution, and returns the locks that it must take before its method runs.
func (p *Plan) Begin() []Key {
	p.Release()
	p.executions++
	return slices.Clone(p.known)
}

// Release notes that no lock is held.
func (p *Plan) Release() { p.held = nil }

// Take notes that the execution needs a lock, and returns its request unless it has that lock. Shared means that the
// entity may share it if the call is a view. After a refusal the execution must end.
func (p *Plan) Take(k Key) (r Request, needed bool) {
	at, held := slices.BinarySearchFunc(p.held, k, Key.Compare)
	if held {
		return r, false
	}
	r = Request{InOrder: at == len(p.held), Holding: len(p.held) > 0, Rank: p.Rank()}
	r.Shared = r.Rank == 0 && !slices.Contains(p.exclusive, k)
	p.held = slices.Insert(p.held, at, k)
	if at, known := slices.BinarySearchFunc(p.known, k, Key.Compare); !known {
		p.known = slices.Insert(p.known, at, k)
	}
	return r, true
}

// Changes notes that the transaction calls a method of an entity, and not only views.
func (p *Plan) Changes(k Key) {
	if !slices.Contains(p.exclusive, k) {
		p.exclusive = append(p.exclusive, k)
	}
}

// Rank returns that of the current execution.
func (p *Plan) Rank() Rank {
	if p.executions > seniorAfter {
		return p.began
	}
	return 0
}

// Held returns the locks that the execution has requested.
func (p *Plan) Held() []Key { return p.held }

// Known returns how many entities all executions have met.
func (p *Plan) Known() int { return len(p.known) }
