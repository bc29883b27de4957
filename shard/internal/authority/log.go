package authority

import (
	"log/slog"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/ring"
)

// logCoordinator logs a coordinator event. Routine events of single shards are at debug level.
func (c logger) logCoordinator(e coordinator.Event) {
	switch e := e.(type) {
	case coordinator.TermBegan:
		c.log.Debug("this node coordinates the type", slog.Uint64("term", e.Term))
	case coordinator.Recovered:
		c.log.Debug("all hosts have reported", slog.Uint64("term", e.Term), slog.Int("shards", e.Shards))
	case coordinator.TermUnconfirmed:
		c.log.Warn("coordinating with a term that the store has not confirmed; retrying", slog.Uint64("term", e.Term))
	case coordinator.Superseded:
		c.log.Info("a region obeys a higher term", slog.Uint64("term", e.Term), slog.Uint64("higher", e.By))
	case coordinator.Resigned:
		c.log.Debug("this node no longer coordinates the type", slog.Uint64("term", e.Term))
	case coordinator.Moving:
		c.log.Debug("shard moves", slog.String("shard", e.Home.Shard), slog.Any("from", e.Home.Node))
	case coordinator.Placed:
		c.log.Debug("shard placed", slog.String("shard", e.Home.Shard), slog.Any("at", e.Home.Node), slog.Any("epoch", e.Home.Epoch))
	case coordinator.HandoffAbandoned:
		c.warnings.Warn("handoff abandoned because some nodes did not acknowledge it", "hand-over given up",
			slog.String("shard", e.Home.Shard), slog.Any("host", e.Home.Node), slog.Any("silent", e.Silent))
	case coordinator.HandoffForced:
		c.warnings.Warn("handoff continues without acknowledgement from some nodes", "hand-over not acknowledged",
			slog.String("shard", e.Home.Shard), slog.Any("host", e.Home.Node), slog.Any("silent", e.Silent))
	case coordinator.HandoffSlow:
		c.warnings.Warn("shard has not stopped in time; it is not started elsewhere before", "slow hand-over",
			slog.String("shard", e.Home.Shard), slog.Any("host", e.Home.Node), slog.Time("since", e.Since))
	case coordinator.DuplicateHost:
		c.warnings.Warn("shard had two hosts; the older copy is stopped", "two hosts",
			slog.String("shard", e.Stays.Shard), slog.Any("stays", e.Stays.Node), slog.Any("stops", e.Stops.Node))
	case coordinator.Disagrees:
		c.warnings.Warn("a node gets no shards because it declares the type differently", "disagrees",
			slog.Any("other", e.Region), slog.String("there", e.Theirs), slog.String("here", e.Ours))
	}
}

// logRing logs a ring event. Routine events of single shards are at debug level.
func (c logger) logRing(e ring.Event) {
	switch e := e.(type) {
	case ring.LeaseAcquired:
		c.log.Debug("ring lease acquired", slog.Uint64("token", e.Token))
	case ring.LeaseEnded:
		if e.Shards == 0 { // at the end of a leave, for one
			c.log.Debug("ring lease ended", slog.Uint64("token", e.Token), slog.String("cause", e.Cause))
			break
		}
		c.log.Warn("ring lease lost; stopping this node's entities", slog.Uint64("token", e.Token),
			slog.Int("shards", e.Shards), slog.String("cause", e.Cause))
	case ring.StoreUnavailable:
		c.log.Warn("store unavailable; this node stops its entities if its ring lease expires", slog.String("cause", e.Cause))
	case ring.StoreRecovered:
		c.log.Info("the store answers again", slog.Duration("after", e.After))
	case ring.Disagrees:
		c.warnings.Warn("this node gets no shards because it declares the type differently; restart it with the other nodes' settings", "disagrees",
			slog.String("here", e.Ours), slog.String("there", e.Theirs), slog.Any("other", e.With))
	case ring.Hosting:
		c.log.Debug("shard placed", slog.String("shard", e.Home.Shard), slog.Any("epoch", e.Home.Epoch), slog.Any("previous", e.Previous))
	case ring.Moving:
		c.log.Debug("shard moves", slog.String("shard", e.Home.Shard), slog.Any("from", e.Home.Node), slog.Any("to", e.To))
	case ring.Offered:
		c.log.Debug("shard is free", slog.String("shard", e.Home.Shard), slog.Any("to", e.To))
	case ring.HandoffAbandoned:
		c.warnings.Warn("handoff abandoned because some nodes did not acknowledge it", "hand-over given up",
			slog.String("shard", e.Home.Shard), slog.Any("silent", e.Silent))
	case ring.HandoffForced:
		c.warnings.Warn("handoff continues without acknowledgement from some nodes", "hand-over not acknowledged",
			slog.String("shard", e.Home.Shard), slog.Any("silent", e.Silent))
	case ring.HandoffSlow:
		c.warnings.Warn("shard has not stopped in time; it is not started elsewhere before", "slow hand-over",
			slog.String("shard", e.Home.Shard), slog.Time("since", e.Since))
	}
}

// A logger logs the events of the cores.
type logger struct {
	log      *slog.Logger
	warnings *drops.Log
}
