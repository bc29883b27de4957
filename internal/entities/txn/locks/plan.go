package locks

import "slices"

// A Plan is what an initiator knows of its transaction's locks, over all executions.
type Plan struct {
	known []Key // in order
	held  []Key // by the current execution, in order
}

// NewPlan begins with the initiator's own entity.
func NewPlan(own Key) Plan { return Plan{known: []Key{own}} }

// Begin starts an execution, and returns the locks that it must take before its method runs.
func (p *Plan) Begin() []Key {
	p.held = nil
	return slices.Clone(p.known)
}

// Take notes that the execution needs a lock. It reports whether that must be requested, and whether
// the request may wait. After a refusal the execution must end.
func (p *Plan) Take(k Key) (request, inOrder bool) {
	at, held := slices.BinarySearchFunc(p.held, k, Key.Compare)
	if held {
		return false, false
	}
	inOrder = at == len(p.held)
	p.held = slices.Insert(p.held, at, k)
	if at, known := slices.BinarySearchFunc(p.known, k, Key.Compare); !known {
		p.known = slices.Insert(p.known, at, k)
	}
	return true, inOrder
}

// Held returns the locks that the execution has requested.
func (p *Plan) Held() []Key { return p.held }

// Known returns how many entities all executions have met.
func (p *Plan) Known() int { return len(p.known) }
