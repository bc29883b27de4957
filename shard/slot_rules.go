package shard

import (
	"log/slog"

	"github.com/troupe-go/troupe/shard/internal/host"
)

// brokenRuleLocked states how a shard's route, host and epoch relate on one node, whenever the slot's
// lock is free. It returns the first rule that does not hold, or "".
//
// A route to this node implies a running host, but a host does not imply a route. The announcement of a
// handoff clears the route and leaves the entities running, and that handoff may never follow. Code that
// needs a home must therefore look at the route, and request one even if the shard is hosted here.
func (s *slot) brokenRuleLocked() string {
	to, direct, h := s.route.Target(), s.route.Direct(), s.host
	leadsHere := s.isLocal(to)
	switch {
	case direct != nil && (to == nil || *direct != *to):
		return "an open route leads to the shard's home"
	case leadsHere && !h.IsRunning():
		return "a route to this node leads to its running host"
	case leadsHere && to.Epoch != h.Epoch:
		return "a route to this node has its host's epoch"
	case to != nil && !leadsHere && h.IsRunning():
		return "a running host has no route to another node"
	case h != nil && h.IsDirect() != s.isLocal(direct):
		return "this node's senders reach a host without the lock exactly while an open route leads to it"
	case s.isLocal(direct) && h.State() == host.Awaiting:
		return "a route to this node opens only after the previous host's backlog"
	case to == nil && s.route.Buffer.Len() > 0 && !s.control.Disagrees() && !s.isRequested:
		return "a home is requested for buffered messages"
	}
	return ""
}

// verifyLocked logs a broken rule, which fails the simulations. The executor calls it after each decision
// about placement, and when it expires messages.
func (s *slot) verifyLocked() {
	if rule := s.brokenRuleLocked(); rule != "" {
		s.accounts.Warnings.Warn("invariant violated; please report this bug", rule, slog.String("shard", s.shard))
	}
}
