package shard

import "log/slog"

// brokenRuleLocked states how a shard's route, host and epoch relate on one node, whenever the slot's
// lock is free. It returns the first rule that does not hold, or "".
//
// A route to this node implies a running host, but a host does not imply a route. The announcement of a
// handoff clears the route and leaves the entities running, and that handoff may never follow. Code that
// needs a home must therefore look at the route, and request one even if the shard is hosted here.
func (s *slot) brokenRuleLocked() string {
	to, direct, h := s.route.target, s.route.direct.Load(), s.host
	leadsHere := to != nil && to.home == s.r.self
	usesAuthority := s.r.locator == nil && !s.r.control.Disagrees()
	switch {
	case direct != nil && direct != to:
		return "an open route leads to the shard's home"
	case leadsHere && (!h.running() || to.host != h):
		return "a route to this node leads to its running host"
	case leadsHere && to.epoch != h.epoch:
		return "a route to this node has its host's epoch"
	case to != nil && !leadsHere && h.running():
		return "a running host has no route to another node"
	case h != nil && h.open.Load() != direct.local():
		return "a host is open exactly while an open route leads to it"
	case direct.local() && !h.await.IsZero():
		return "a host opens only after the previous host's backlog"
	case to == nil && s.route.buffer.len() > 0 && usesAuthority && !s.route.requested:
		return "a home is requested for buffered messages"
	}
	return ""
}

// verifyLocked logs a broken rule, which fails the simulations. The executor calls it after each decision
// about placement, and when it expires messages.
func (s *slot) verifyLocked() {
	if rule := s.brokenRuleLocked(); rule != "" {
		s.r.warnings.Warn("invariant violated; please report this bug", rule, slog.String("shard", s.shard))
	}
}
