package authority

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/replicated"
)

// coordinatorAuthority runs the coordinator core, which is active on one node only.
type coordinatorAuthority struct {
	core   *coordinator.Core
	caller *storeCaller
	store  coordinatorStore
	log    func(coordinator.Event)

	allocations replicated.Allocations
}

// raiseWithin bounds one attempt to raise the term, of which there are several in
// the time that the core waits.
const raiseWithin = time.Second

// recordWithin bounds one attempt to replicate allocations.
const recordWithin = 5 * time.Second

func (a *coordinatorAuthority) step(now time.Time, in coordinator.Input) Output {
	return a.after(a.core.Step(now, in))
}

// after does what a step asks for.
func (a *coordinatorAuthority) after(out coordinator.Output) Output {
	if out.Reserve != 0 {
		a.caller.do(func(ctx context.Context) Completion {
			raised := a.store.raise(ctx, out.Reserve)
			return func(now time.Time) Output { return a.step(now, raised) }
		})
	}
	if out.Save != nil {
		a.caller.do(func(ctx context.Context) Completion {
			saved := a.store.save(ctx, *out.Save)
			return func(now time.Time) Output { return a.step(now, saved) }
		})
	}
	if out.Record != nil {
		a.caller.doWithin(recordWithin, func(ctx context.Context) Completion {
			recorded, err := a.allocations.Record(ctx, *out.Record)
			if err != nil && !errors.Is(err, troupe.ErrEnding) {
				a.store.failed(ctx, "cannot replicate shard allocations to a majority; retrying", "allocations", err)
			}
			return func(now time.Time) Output { return a.step(now, recorded) }
		})
	}
	for _, e := range out.Events {
		a.log(e)
	}
	return Output{Send: out.Send, Wake: out.Wake}
}

func (a *coordinatorAuthority) View(now time.Time, v *troupe.View) Output {
	return a.step(now, coordinator.ViewChanged{View: v})
}

func (a *coordinatorAuthority) Receive(now time.Time, from troupe.ID, m protocol.Message) Output {
	s := a.step(now, coordinator.Received{From: from, Msg: m})
	if handoff, ok := m.(protocol.BeginPeerHandOff); ok { // of a ring, to which this node sends nothing
		var ack protocol.BeginPeerHandOffAck
		for _, move := range handoff.Moves {
			ack.Acks = append(ack.Acks, protocol.Ack{Shard: move.Shard, Next: move.Next})
		}
		s.Send = append(s.Send, protocol.Packet{To: from, Msg: ack})
	}
	return s
}

func (a *coordinatorAuthority) Absent(now time.Time, node troupe.ID) Output {
	return a.step(now, coordinator.NoPort{From: node})
}

// Leave tells the core nothing: the region asks it, or another one, to be relieved.
func (a *coordinatorAuthority) Leave(now time.Time) Output { return a.Tick(now) }

func (a *coordinatorAuthority) Tick(now time.Time) Output { return a.step(now, coordinator.Tick{}) }

func (a *coordinatorAuthority) Completions() <-chan Completion { return a.caller.completions }

func (a *coordinatorAuthority) End(bool) { a.caller.close() }

func (a *coordinatorAuthority) Why(shard string) []troupe.Wait { return a.core.Why(shard) }

func (a *coordinatorAuthority) Waits() []protocol.Waiting { return a.core.Waits() }

func (a *coordinatorAuthority) Awaited() []troupe.ID { return a.core.Awaited() }

func (a *coordinatorAuthority) MarginEnd(node troupe.ID) time.Time { return a.core.MarginEnd(node) }

func (a *coordinatorAuthority) Deciders(string) []troupe.ID {
	if id := a.core.Coordinator(); !id.IsZero() {
		return []troupe.ID{id}
	}
	return nil
}

func (a *coordinatorAuthority) Relocate(now time.Time, want Relocation) (Output, error) {
	var in coordinator.Input = coordinator.Pin{Shard: want.Shard, To: want.To, Now: want.Now}
	if want.Release {
		in = coordinator.Release{Shard: want.Shard}
	}
	out := a.core.Step(now, in)
	return a.after(out), refusal(out.Refused)
}

// refusal puts the reasons that users know in the place of the core's.
func refusal(err error) error {
	for _, pair := range [...]struct {
		core protocol.Error
		ours actor.Error
	}{
		{coordinator.ErrNotCoordinator, ErrUndecided},
		{coordinator.ErrNoShard, ErrNoShard},
		{coordinator.ErrUnfit, ErrUnfit},
		{coordinator.ErrUnsettled, ErrUnsettled},
	} {
		if errors.Is(err, pair.core) {
			return fmt.Errorf("%w%s", pair.ours, strings.TrimPrefix(err.Error(), string(pair.core)))
		}
	}
	return err
}
