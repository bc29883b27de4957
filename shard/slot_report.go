package shard

import (
	"fmt"
	"slices"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/host"
)

// A slotReport reads a slot for an error message or an operator. Each method takes the slot's lock.
type slotReport struct{ *slot }

// describe returns the shard's state on this node.
func (s slotReport) describe() string {
	s.Lock()
	defer s.Unlock()
	text, status := "home unknown or moving", s.route.Status(time.Now())
	if to := s.route.Target(); s.isLocal(to) {
		text = "hosted here"
	} else if to != nil {
		text = "lives on " + to.Home.String()
	}
	if status.Queued > 0 {
		text += fmt.Sprintf("; %d messages wait for it here", status.Queued)
	}
	if status.Unsettled > 0 {
		text += fmt.Sprintf("; %d messages are unacknowledged", status.Unsettled)
	}
	if s.host != nil {
		text += host.Describe(s.host)
	}
	return "shard " + s.shard + ": " + text
}

// describeEntities continues that with the entities that have not started, or are slow.
func (s slotReport) describeEntities() (text string) {
	s.Lock()
	if s.host != nil {
		text = host.DescribeUnstarted(s.host)
	}
	s.Unlock()
	return text + describeSlow(s.entities(), time.Now())
}

// failedToStart reports whether an entity is backing off, or is among the shard's latest failures.
func (s slotReport) failedToStart(id string) bool {
	s.Lock()
	defer s.Unlock()
	return host.FailedToStart(s.host, id) || s.hosts.IsBackingOff(id)
}

// entities returns a copy of the list, so that messages do not wait for a search.
func (s slotReport) entities() []*host.Entity {
	s.Lock()
	defer s.Unlock()
	if s.host == nil {
		return nil
	}
	return slices.Clone(s.host.Entities())
}

// waits returns what the host waits for in the store, and the route for an earlier owner.
func (s slotReport) waits() []troupe.Wait {
	s.Lock()
	defer s.Unlock()
	waits := host.Waits(s.host)
	if s.stuckSince.IsZero() {
		return waits
	}
	now := time.Now()
	if status := s.route.Status(now); status.Unsettled > 0 && status.Owner != s.route.Target().Home {
		waits = append(waits, troupe.Wait{
			What: WaitHandOver, Since: s.stuckSince, Until: now.Add(s.typ.DeliverWithin - status.Silence),
			Why: "this node's messages wait until the shard's former host has said which of the earlier ones it has handled",
			On:  member.Blockers([]troupe.ID{status.Owner}, "has not answered"),
			Act: "restore the link to that node, or down it",
		})
	}
	return waits
}

// stage combines the recorded stage of an ask with the state of the route.
func (s slotReport) stage(recorded askstate.Stage) askstate.Stage {
	s.Lock()
	defer s.Unlock()
	to, status, view := s.route.Target(), s.route.Status(time.Now()), s.homes.view()
	isSilent := to != nil && status.Owner == to.Home && status.Silence >= s.typ.Retry/beats
	switch isCallOnly := s.sender.CallOnly; {
	case isCallOnly && recorded == askstate.StageUnknown && status.Queued > 0:
		return askstate.StageUnreachable
	case isCallOnly && to == nil: // only the entity's node can report a message as queued
	case to == nil || s.isLocal(to):
		return max(recorded, askstate.StageQueued)
	case view != nil && !view.Reachable(to.Home), isSilent:
		return askstate.StageUnreachable
	}
	return recorded
}

// A slowHost caches which other node is slow to hand a shard off. Only the control loop knows that,
// and many waiting transactions must not keep it busy.
type slowHost struct {
	mu         sync.Mutex
	node       troupe.ID // zero if there is none
	read       time.Time
	refreshing bool
}

// get does not block. It returns the zero ID while it has no recent answer.
func (c *slowHost) get(loop *control.Loop, shard string) troupe.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := time.Since(c.read)
	if age >= host.DrainPoll && !c.refreshing {
		c.refreshing = true
		go c.refresh(loop, shard)
	}
	if age >= host.StalledAfter {
		return troupe.ID{}
	}
	return c.node
}

func (c *slowHost) refresh(loop *control.Loop, shard string) {
	loop.Query(func(now time.Time) {
		home, since, leaving := loop.Leaving(shard)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.node, c.read, c.refreshing = troupe.ID{}, now, false
		if leaving && now.Sub(since) >= host.BypassAfter {
			c.node = home.Node
		}
	})
}
