package admission

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/release"
)

// This file makes a node of an older protocol stop with the advice to upgrade with a full stop.
// A node does not send its release with its first request, so it is recognized by a setting.

// A refuser is an endpoint that can tell a peer why it is quarantined. All of Troupe's transports have one.
type refuser interface {
	QuarantineWithReason(id member.ID, reason string)
}

func isFromOldRelease(request gossip.InitJoin) bool {
	return !slices.Contains(request.Settings, gossip.Setting{Name: release.ProtocolSetting, Value: release.Protocol})
}

// refuseOldRelease handles the first request of an old node to this member.
func (g *Gate) refuseOldRelease(in gossip.Received, request gossip.InitJoin) {
	isCallOnly := len(request.Settings) <= 1 // it sends no setting beside the protocol
	if isCallOnly {
		g.stopOldCaller(in.From)
		return
	}
	// The node prints the reason for which its Join is refused, but it sends no Join if a setting differs.
	// Without the settings, the membership makes an offer, and then refuses the Join for its release.
	request.Settings = nil
	in.Msg = request
	g.cfg.Deliver(in)
}

// stopOldCaller quarantines a call-only node, which never sends a Join. The node logs the reason and stops.
func (g *Gate) stopOldCaller(id member.ID) {
	endpoint, ok := g.env.Endpoint.(refuser)
	if !ok {
		g.env.Endpoint.Quarantine(id)
		return
	}
	endpoint.QuarantineWithReason(id, "a call-only node of another release cannot call members of Troupe "+release.Current+": "+release.FullStopAdvice)
}
