// Package remote implements asks and replies between nodes, and actors served by name.
package remote

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
)

// A Service holds a node's pending asks, unacknowledged replies and served actors.
type Service struct {
	*node.Env
	home                  actor.Home
	maxFrame              int
	replyPort, servedPort *mux.Port

	replies  replies
	outboxes outboxes
	inbound  inboundAsks
	blocked  blockedActors
	removed  removed
	served   served
}

// New opens the service's ports. Close stops its goroutines.
func New(env *node.Env, ports *mux.Mux, home actor.Home, maxFrame int) *Service {
	n := &Service{Env: env, home: home, maxFrame: maxFrame}
	n.served.service = n
	n.served.by.Store(&map[string]receiver{})
	n.blocked.since = map[string]time.Time{}
	n.replies.timers = map[member.ID]bool{}
	n.replyPort = ports.MustOpen("troupe.reply", replyReceiver{n}, true)
	n.servedPort = ports.MustOpen("troupe.actor", &n.served, false)
	n.outboxes.open(n, ports)
	n.inbound.open(n, ports)
	n.outboxes.running.Go(func() { n.inbound.run(n.outboxes.ctx) })
	return n
}

// Removed fails the present and future asks to a member that has been removed.
func (n *Service) Removed(peer member.ID) {
	n.removed.add(peer)
	n.replies.reject(func(w waiting) bool {
		if w.to == peer && w.kept {
			n.rejectLater(peer)
		}
		return w.to == peer && !w.kept
	}, ErrPeerRemoved)
}

// LinkChanged records that replies sent to peer so far may be lost.
func (n *Service) LinkChanged(peer member.ID) { n.outboxes.linkChanged(peer) }

// Ended records that a peer has shut down. Flush does not wait for it, also not with later replies.
func (n *Service) Ended(peer member.ID) {
	o := n.outboxes.start(peer)
	if o != nil {
		o.peerEnded()
	}
}

// Flush waits until the replies sent so far are acknowledged.
func (n *Service) Flush(ctx context.Context) { n.outboxes.flush(ctx) }

// RejectAll fails all pending asks, at shutdown.
func (n *Service) RejectAll() { n.replies.reject(func(waiting) bool { return true }, errEnded) }

// RejectAt fails the pending asks whose request is at a lost node. Unlike Removed, it allows later ones.
// It also fails those that a failed node has forwarded, since it may not have written them.
func (n *Service) RejectAt(lost, failed func(member.ID) bool) {
	n.replies.reject(func(w waiting) bool { return lost(w.to) || w.via != nil && failed(*w.via) }, ErrPeerRemoved)
}

// Close drops the unacknowledged replies.
func (n *Service) Close() { n.outboxes.close() }
