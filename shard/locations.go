package shard

import (
	"context"
	"slices"
	"strconv"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

const (
	locateWithin = 100 * time.Millisecond // how long a member waits for a home that it does not know
	locatePoll   = time.Millisecond
)

// locations is a member's answer to a [locator].
type locations struct {
	From       troupe.ID
	DataCenter string
	AtMostOnce bool        // the members' Delivery, which applies to call-only nodes too
	Gone       []goneOwner // those of the owners in the question that can no longer settle messages here
	Shards     []location  // without those whose home is still unknown
	Moving     []int       // those of the others whose handoff is within its timeouts
}

// A location says where a call-only node sends the messages of one shard.
type location struct {
	Shard int
	Home  troupe.ID
	Epoch protocol.Epoch
}

// A goneOwner is a node that is no living member of the answering member's data center, or has lost its ring lease.
type goneOwner struct {
	Node troupe.ID
	Fate outbound.Fate
}

// locations returns the homes of some shards. It requests the unknown ones, and waits briefly for them.
func (r *router) locations(ctx context.Context, shards []int, owners []troupe.ID) locations {
	answer := locations{From: r.self, AtMostOnce: r.typ.Delivery == AtMostOnce}
	if v := r.control.View(); v != nil {
		answer.DataCenter, answer.Gone = v.DataCenter, r.goneAmong(owners, v)
	}
	ctx, cancel := context.WithTimeout(ctx, locateWithin)
	defer cancel()
	for inTime := true; inTime; inTime = len(shards) > 0 && wake.Sleep(ctx, locatePoll) {
		shards = slices.DeleteFunc(shards, func(shard int) bool {
			at, isKnown := r.location(shard)
			if isKnown {
				answer.Shards = append(answer.Shards, at)
			}
			return isKnown
		})
	}
	if len(shards) > 0 {
		r.control.Query(func(now time.Time) {
			answer.Moving = slices.DeleteFunc(shards, func(shard int) bool { return !r.control.Moving(strconv.Itoa(shard), now) })
		})
	}
	return answer
}

func (r *router) goneAmong(owners []troupe.ID, v *troupe.View) (gone []goneOwner) {
	for _, node := range owners {
		fate := fateIn(v, node)
		m, _ := v.Member(node)
		if fate == outbound.Alive && (m.DataCenter != v.DataCenter || r.sender.LacksLease(node)) {
			fate = outbound.Crashed
		}
		if fate != outbound.Alive {
			gone = append(gone, goneOwner{node, fate})
		}
	}
	return gone
}

func (r *router) location(shard int) (at location, isKnown bool) {
	s, exists := r.slots.numbered(shard)
	if !exists { // this node refuses the messages, with the reason
		return location{Shard: shard, Home: r.self}, true
	}
	s.Lock()
	defer s.Unlock()
	to := s.route.Target()
	if to == nil {
		s.wantHomeLocked()
		return location{}, false
	}
	return location{Shard: shard, Home: to.Home, Epoch: to.Epoch}, true
}
