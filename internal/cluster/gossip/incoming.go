package gossip

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// validate returns why a message must be ignored whatever this node's state is, or nil.
func validate(cfg *Config, now time.Time, in Received) *rejection {
	switch msg := in.Msg.(type) {
	case InitJoin:
		return cmp.Or(checkClusterName(cfg, msg.Cluster), checkSettings(msg.Settings))
	case InitJoinAck:
		return checkClusterName(cfg, msg.Cluster)
	case Join:
		return cmp.Or(checkClusterName(cfg, msg.Cluster), checkJoin(cfg, in.From, msg))
	case Welcome:
		return checkClusterName(cfg, msg.Cluster)
	case GossipEnvelope:
		return checkEnvelope(cfg, now, in.Arrived, msg)
	case InitJoinNack, GossipStatus, ExitingConfirmed, Heartbeat, HeartbeatRsp, LastAnswer:
		return nil
	default:
		return rejectf(Malformed, "unknown message %T", in.Msg)
	}
}

func checkClusterName(cfg *Config, name string) *rejection {
	if name != cfg.Cluster {
		return rejectf(WrongCluster, "a node of cluster %.255q talks to cluster %q", name, cfg.Cluster)
	}
	return nil
}

func checkSettings(settings []Setting) *rejection {
	if len(settings) > maxSettings {
		return rejectf(Malformed, "%d settings to check", len(settings))
	}
	return nil
}

func checkEnvelope(cfg *Config, now, arrived time.Time, msg GossipEnvelope) *rejection {
	switch {
	case !arrived.IsZero() && now.Sub(arrived) > cfg.Times.GossipTTL:
		return &rejection{reason: Late}
	case msg.Cluster != cfg.Cluster:
		return rejectf(WrongCluster, "gossip of cluster %.255q reached cluster %q", msg.Cluster, cfg.Cluster)
	case msg.To != cfg.Self:
		return &rejection{reason: OtherSelf}
	default:
		return nil
	}
}

// checkJoin rejects a Join that no correct node would send.
func checkJoin(cfg *Config, from member.ID, msg Join) *rejection {
	tooLarge := CheckSizes(msg.Roles, msg.DataCenter, msg.AppVersion)
	badID := checkNode(from)
	switch {
	case msg.Node != from:
		return rejectf(Malformed, "join: %v asks for %v", from, msg.Node)
	case from.Address == cfg.Self.Address:
		return rejectf(Malformed, "join: %v claims the address of this node: give each its own", from)
	case tooLarge != nil:
		return rejectf(Malformed, "join: %v", tooLarge)
	case len(msg.Release) > maxText:
		return rejectf(Malformed, "join: a release of %d bytes is longer than %d", len(msg.Release), maxText)
	case msg.DataCenter == "" || slices.Contains(msg.Roles, ""):
		return rejectf(Malformed, "join: the data center %q or a role of %q has no name", msg.DataCenter, msg.Roles)
	case badID != nil:
		return rejectf(Malformed, "join: %v", badID)
	default:
		return nil
	}
}

// CheckSizes returns an error if a member's description is too large for gossip.
func CheckSizes(roles []string, dataCenter, version string) error {
	if len(roles) > maxRoles {
		return fmt.Errorf("%d roles are more than %d", len(roles), maxRoles)
	}
	for _, text := range append([]string{dataCenter, version}, roles...) {
		if len(text) > maxText {
			return fmt.Errorf("a role, data center or version of %d bytes is longer than %d", len(text), maxText)
		}
	}
	return nil
}

// acceptsGossip reports whether a sender is a member that this node's failure detector does not suspect.
func acceptsGossip(p Perspective, from member.ID) bool {
	return p.Reaches(p.Self, from)
}

// isNewcomer reports whether an unknown sender is a member of another data center that has been Up.
// That data center promotes members without this one, and may have replaced all that this node knows.
func isNewcomer(p Perspective, remote *State, from member.ID) bool {
	sender, _ := remote.Member(from)
	return !p.Has(from) && !p.tombstoned(from) && remote.cameUp(from) && sender.DataCenter != p.DataCenter
}

// chooseVersion returns the newer of the local and a remote state, or their merge.
//
// The vector clocks alone cannot decide that. Removing a member prunes its counter, so a state can
// look older than one that it follows. If the contents contradict the clocks, the two are merged.
func chooseVersion(now time.Time, local Perspective, remote *State) (next *State, senderIsBehind bool) {
	switch order := remote.Version.Compare(local.Version); {
	case order == Same && local.sameContent(remote):
		return local.withSeen(ids(local.Seen).union(remote.Seen)), false
	case order == After && !local.contradicts(remote):
		return remote, false
	case order == Before && !remote.contradicts(local.State):
		return local.State, true
	default:
		return Reconcile(local.State, remote, local.Self, now.UnixMilli()), true
	}
}
