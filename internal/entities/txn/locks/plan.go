package locks

import "slices"

// seniorAfter is the number of executions after which a transaction is a senior.
const seniorAfter = 3

// maxExcused bounds the executions that do not count towards seniorAfter, so that no transaction starves.
const maxExcused = 32

// A Plan is what an initiator knows of its transaction's locks, over all executions.
type Plan struct {
	known      []Key // in order
	held       []Key // by the current execution, in order
	exclusive  []Key
	order      Order
	began      Rank
	executions int
	excused    int
}

// NewPlan begins with the initiator's own entity. If began is 0, the transaction never becomes a senior.
func NewPlan(own Key, began Rank) Plan {
	return Plan{known: []Key{own}, exclusive: []Key{own}, began: began}
}

// Begin starts an execution, and returns the locks that it must take before its method runs.
func (p *Plan) Begin() []Key {
	p.Release()
	p.executions++
	first := slices.Clone(p.known)
	if own, last := p.exclusive[0], first[len(first)-1]; last != own && slices.Contains(p.order, last.Type) {
		return first[:len(first)-1] // a contended entity is not kept waiting for its call, which will be in order
	}
	return first
}

// Follow sets the order of the next execution.
func (p *Plan) Follow(o Order) {
	p.Release()
	p.order = o
	slices.SortFunc(p.known, o.Compare)
}

// Forget undoes Take, for an entity that has answered without a lock.
func (p *Plan) Forget(k Key) {
	same := func(other Key) bool { return other == k }
	p.held, p.known = slices.DeleteFunc(p.held, same), slices.DeleteFunc(p.known, same)
}

// OnlyReads reports whether the transaction has called no method of an entity so far.
func (p *Plan) OnlyReads(k Key) bool { return !slices.Contains(p.exclusive, k) }

// Release notes that no lock is held.
func (p *Plan) Release() { p.held = p.held[:0] }

// Take notes that the execution needs a lock, and returns its request unless it has that lock. Shared means that the
// entity may share it if the call is a view. After a refusal the execution must end.
func (p *Plan) Take(k Key) (r Request, needed bool) {
	at, held := slices.BinarySearchFunc(p.held, k, p.order.Compare)
	if held {
		return r, false
	}
	r = Request{InOrder: at == len(p.held), Holding: len(p.held) > 0, Rank: p.Rank(), Order: p.order}
	r.Shared = r.Rank == 0 && p.OnlyReads(k)
	p.held = slices.Insert(p.held, at, k)
	if at, known := slices.BinarySearchFunc(p.known, k, p.order.Compare); !known {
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

// Excuse notes that the execution was undone with its chain, although it had all its locks. Being a senior would not have
// helped it. A senior commits by itself, so if one broken chain made many of them, a hot entity would stay slow.
func (p *Plan) Excuse() { p.excused = min(p.excused+1, maxExcused) }

// Rank returns that of the current execution.
func (p *Plan) Rank() Rank {
	if p.executions-p.excused > seniorAfter {
		return p.began
	}
	return 0
}

// Held returns the locks that the execution has requested. The result is valid until the next change.
func (p *Plan) Held() []Key { return p.held }

// Known returns how many entities all executions have met.
func (p *Plan) Known() int { return len(p.known) }
