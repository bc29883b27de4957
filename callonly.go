package troupe

import (
	"context"
	"errors"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
)

// lingerFor lets the members learn that their last replies have arrived, so that they do not dial an ended node.
const lingerFor = 250 * time.Millisecond

var errUnsent = errors.New("leave: no member has taken this node's last messages")

// newContacts returns nil for a member.
func newContacts(n *Node) *callonly.Contacts {
	if !n.cfg.CallOnly {
		return nil
	}
	return callonly.New(callonly.Config{
		Self: Member{ID: n.id, Release: n.cfg.release}, Cluster: n.cfg.Name, Patience: n.cfg.Times.WithDefaults().AcceptablePause,
		Send: n.sendMembership, Reject: func(lost, failed func(ID) bool) { n.remote.RejectAt(lost, failed) }, Ending: n.ending,
	})
}

// finishSending replaces the handoff on a node that only calls.
func finishSending(ctx context.Context, n *Node) error {
	ctx, cancel := context.WithTimeout(ctx, n.plan.Handoff)
	defer cancel()
	if !n.env.IsEnding() && !n.contacts.Leave(ctx) {
		return errUnsent
	}
	wake.SleepUnless(ctx, n.ending, lingerFor)
	return nil
}

// disconnectCallers takes the links to nodes outside the cluster out of a leave's flush, which a frozen one
// would hold up. They still write what is queued.
func disconnectCallers(n *Node) {
	for _, link := range n.Links().Links {
		if _, isMember := n.View().Member(link.Peer); !isMember && link.Peer.UID != 0 {
			n.endpoint.Disconnect(link.Peer)
		}
	}
}
