package troupe

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
)

// Leave hands off the node's work, leaves the cluster and shuts down, within Config.LeaveWithin. If
// the handoff or the removal times out, the node downs itself and the error names what remained. If
// ctx ends first, the node stops as by [Node.Kill] and Leave returns the context's error.
//
// Called with an actor's own Ctx, it returns once the leave has begun. Wait for [Node.Done].
func (n *Node) Leave(ctx context.Context) error {
	var unsent error
	if n.cfg.CallOnly {
		unsent = finishSending(ctx, n)
	}
	err := n.submit(ctx, gossip.Leave{Address: n.id.Address}) // fails only when ctx has ended
	if extension.CurrentCell(ctx) != nil {
		if err != nil {
			return fmt.Errorf("leave: %w", err)
		}
		return nil
	}
	select {
	case <-n.done:
		if n.err != nil {
			return fmt.Errorf("leave: %w", n.err)
		}
		return unsent
	case <-ctx.Done():
		n.Kill()
		return fmt.Errorf("leave: %w", ctx.Err())
	}
}

// LeaveMember makes the member at an address leave gracefully. It returns before gossip has spread
// the change.
func (n *Node) LeaveMember(ctx context.Context, a Address) error {
	return n.order(ctx, gossip.Leave{Address: a})
}

// ErrDownRefused means that [Node.Down] was called on a node that may not know all members of the
// target's data center.
const ErrDownRefused = actor.Error("troupe: this node may not know all members of that data center")

// Down declares the member at an address dead, by hand. It returns before gossip has spread the
// change. Stop an unreachable member's process first, or it may go on as a second cluster.
//
// Call it on a node that is Up in the member's data center and is not paused, or on the member itself.
// Other nodes return [ErrDownRefused]. If no such node is left, use [Node.ForceDown].
func (n *Node) Down(ctx context.Context, a Address) error {
	reason := n.downCheck.Load().(*gossip.DownCheck).Refusal(a)
	switch {
	case reason != "" || a == n.id.Address:
	case n.waitsToJoin():
		reason = "this node is not a member at the moment"
	case n.Paused(): // the others may have removed it, and admitted members since
		reason = "this node is paused"
	}
	if reason != "" && !n.env.IsEnding() {
		return fmt.Errorf("%w, because %s: ask a node that is Up there and is not paused, or make sure that no unlisted "+
			"member runs there and use ForceDown", ErrDownRefused, reason)
	}
	return n.order(ctx, gossip.Down{Address: a})
}

// ForceDown is [Node.Down] for a data center in which no member can accept that. It works on any member.
//
// First make sure that all members of that data center that this node cannot reach have stopped, including
// any that it does not list because they have joined behind a partition. Otherwise a second cluster can
// form beside them. Nodes that only wait to join may keep running.
func (n *Node) ForceDown(ctx context.Context, a Address) error {
	if n.waitsToJoin() && !n.env.IsEnding() {
		return errors.New("troupe: this node is not a member at the moment, and so can down nobody: ask a member, or try again")
	}
	return n.order(ctx, gossip.Down{Address: a})
}

// waitsToJoin reports whether the node ignores orders about members. Its view does not show that, because
// a node that starts its join over keeps the last one.
func (n *Node) waitsToJoin() bool { return !n.cfg.CallOnly && !n.joined.Load() }

// JoinThrough joins through the node at an address, overriding the configured seeds. The node's own
// address bootstraps a cluster, unless there is a store. It has no effect on a member, and does not
// wait for the join.
func (n *Node) JoinThrough(ctx context.Context, a Address) error {
	if _, in := n.View().SelfMember(); !in && a == n.id.Address && n.cfg.Store != nil {
		return errors.New("troupe: the store chooses the bootstrap node: see that this node reaches it, or name a member")
	}
	return n.order(ctx, gossip.JoinSeeds{Seeds: []Address{a}})
}

// PrepareClusterShutdown announces that all nodes are about to leave, in any order. It stops joins,
// placement and automatic downing. Entities run until their node
// leaves. Only restarting all nodes undoes it. It does not wait for the announcement to spread.
func (n *Node) PrepareClusterShutdown(ctx context.Context) error {
	if _, in := n.View().SelfMember(); !in && !n.env.IsEnding() {
		return errors.New("troupe: this node is in no cluster yet: announce the shutdown at a member")
	}
	return n.order(ctx, gossip.PrepareShutdown{})
}

// order is tell for callers who must know when nobody is left to take note.
func (n *Node) order(ctx context.Context, in gossip.Input) error {
	if n.env.IsEnding() {
		return ErrEnding
	}
	if n.cfg.CallOnly {
		return callonly.ErrNeedsMember
	}
	return n.submit(ctx, in)
}

// submit hands an input to the owner goroutine; once the node is ending that is no error.
func (n *Node) submit(ctx context.Context, in gossip.Input) error {
	select {
	case n.inputs <- in:
		return nil
	case <-n.ending:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Kill stops the node without notifying others, like a crash, and waits for it to shut down.
func (n *Node) Kill() {
	n.killOnce.Do(func() { close(n.kill) })
	<-n.done
}
