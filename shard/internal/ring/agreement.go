package ring

import (
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An agreement says whether this node declares the type as the ring does, and keeps the region
// informed of that. While it does not hold, the node acquires no lock and locates no shard.
type agreement struct {
	ours     string    // this node's Settings.Agree
	mismatch *mismatch // nil while the agreement holds
}

// A mismatch names a node whose declaration applies to the type, and differs from this node's.
type mismatch struct {
	node   member.ID
	theirs string
}

func (a *agreement) holds() bool { return a.mismatch == nil }

// compare checks this node's settings against those that apply in a table.
func (a *agreement) compare(t *table, locks []Lock, out *outbox) {
	reference, ok := t.reference(locks)
	if ok && reference.Agree != a.ours {
		a.refuse(mismatch{node: reference.Node, theirs: reference.Agree}, out)
		return
	}
	a.accept(out)
}

// refuse records a mismatch. The region and the log learn of it once for each node.
func (a *agreement) refuse(with mismatch, out *outbox) {
	isNew := a.mismatch == nil || a.mismatch.node != with.node
	a.mismatch = &with
	if isNew {
		out.emit(Disagrees{With: with.node, Theirs: with.theirs, Ours: a.ours})
		a.confirm(out)
	}
}

// accept ends a mismatch, if there is one.
func (a *agreement) accept(out *outbox) {
	if a.mismatch != nil {
		a.mismatch = nil
		a.confirm(out)
	}
}

// confirm answers the region's report, with Registered or Mismatch.
func (a *agreement) confirm(out *outbox) {
	if a.mismatch != nil {
		out.command(protocol.Mismatch{Header: out.header(), Agree: a.mismatch.theirs})
		return
	}
	out.command(protocol.Registered{Header: out.header()})
}
