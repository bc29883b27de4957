package shard

import (
	"context"
	"slices"
	"strconv"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard/internal/locate"
	"github.com/troupe-go/troupe/shard/internal/outbound"
)

const (
	locateWithin = 100 * time.Millisecond // how long a member waits for a home that it does not know
	locatePoll   = time.Millisecond
)

// locations returns the homes of some shards. It requests the unknown ones, and waits briefly for them.
func (r *router) locations(ctx context.Context, shards []int, owners []troupe.ID) locate.Answer {
	answer := locate.Answer{From: r.self, AtMostOnce: r.typ.Delivery == AtMostOnce}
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

func (r *router) goneAmong(owners []troupe.ID, v *troupe.View) (gone []locate.GoneOwner) {
	for _, node := range owners {
		fate := fateIn(v, node)
		m, _ := v.Member(node)
		if fate == outbound.Alive && (m.DataCenter != v.DataCenter || r.sender.LacksLease(node)) {
			fate = outbound.Crashed
		}
		if fate != outbound.Alive {
			gone = append(gone, locate.GoneOwner{Node: node, Fate: fate})
		}
	}
	return gone
}

func (r *router) location(shard int) (at locate.Location, isKnown bool) {
	s, exists := r.slots.numbered(shard)
	if !exists { // this node refuses the messages, with the reason
		return locate.Location{Shard: shard, Home: r.self}, true
	}
	s.Lock()
	defer s.Unlock()
	to := s.route.Target()
	if to == nil {
		s.wantHomeLocked()
		return locate.Location{}, false
	}
	return locate.Location{Shard: shard, Home: to.Home, Epoch: to.Epoch}, true
}
