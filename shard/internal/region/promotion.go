package region

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// maxHeld bounds the commands that wait for a promotion. The authority repeats any further one, as it does if a link loses it.
const maxHeld = 1024

// A promotion delays hosting until this node has been Up in its own view. The coordinator may learn that first. A node
// that has never been Up does not stop if it is cut off, but joins again, so its entities would run beside their successors.
//
// The later commands of the same coordinator and term are held too, because the region ignores a command that was overtaken.
// Those of a successor are not, since it waits for every region's report and this node may never be promoted.
type promotion struct{ held []heldCommand }

type heldCommand struct {
	from    member.ID
	command protocol.Command
}

// hold reports whether a command must wait, and keeps it if so.
func (p *promotion) hold(view *member.View, from member.ID, command protocol.Command) (mustWait bool) {
	_, startsShards := command.(protocol.HostShards)
	isBehindHeld := slices.ContainsFunc(p.held, func(h heldCommand) bool {
		return h.from == from && h.command.Head().Term == command.Head().Term
	})
	mustWait = (startsShards || isBehindHeld) && awaitsUp(view)
	if mustWait && len(p.held) < maxHeld {
		p.held = append(p.held, heldCommand{from, command})
	}
	return mustWait
}

// beginTerm drops the held commands of earlier terms. The region would refuse them on their release and name
// the new term, which would end that term if the same coordinator has begun it.
func (p *promotion) beginTerm(term uint64) {
	p.held = slices.DeleteFunc(p.held, func(h heldCommand) bool { return h.command.Head().Term < term })
}

// release returns the held commands in their order, once the node no longer waits for its promotion.
func (p *promotion) release(view *member.View) (released []heldCommand) {
	if !awaitsUp(view) {
		released, p.held = p.held, nil
	}
	return released
}

// awaitsUp reports whether this node has never been Up, and may still be. A leaving node refuses new shards by itself.
func awaitsUp(view *member.View) bool { return !hasBeenUp(view) && !member.Leaves(view, view.Self) }
