package shard

import (
	"context"
	"slices"
	"strconv"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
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
	Shards     []location // without those whose home is still unknown
	Moving     []int      // those of the others whose handoff is within its timeouts
}

// A location says where a call-only node sends the messages of one shard.
type location struct {
	Shard int
	Home  troupe.ID // zero: through the member that has answered, at most once
	Epoch protocol.Epoch
}

// locations returns the homes of some shards. It requests the unknown ones, and waits briefly for them.
func (r *router) locations(ctx context.Context, shards []int) locations {
	answer := locations{From: r.self}
	if v := r.control.View(); v != nil {
		answer.DataCenter = v.DataCenter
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

func (r *router) location(shard int) (at location, isKnown bool) {
	s, exists := r.slots.numbered(shard)
	if !exists || !r.reliable || r.control.Disagrees() { // this node refuses or forwards the messages
		return location{Shard: shard}, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	to := s.route.target
	if to == nil {
		s.route.requestHome(s.postWanted)
		return location{}, false
	}
	return location{Shard: shard, Home: to.home, Epoch: to.epoch}, true
}
