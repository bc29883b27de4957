// Package remote implements the asks between nodes that do not go to an entity, and the actors that
// are served by name.
//
// Requests to served actors, replies, reports of stages and cancellations are records of package
// call, and travel in one set of channels. A singleton sends its requests by itself, and uses this
// package for the rest.
package remote

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/wire"
)

// A Service holds a node's pending asks and served actors.
type Service struct {
	*node.Env
	home  actor.Home
	ports *mux.Mux
	port  *mux.Port
	links *channel.Set

	// These concern the asks of this node.
	replies replies
	removed removed

	// These concern the asks of other nodes.
	sender   call.Replies
	follower call.Follower
	ended    removed // the peers that have shut down
	blocked  blockedActors
	served   served
}

// New opens the service's port.
func New(env *node.Env, ports *mux.Mux, home actor.Home, maxFrame int) *Service {
	n := &Service{Env: env, home: home, ports: ports}
	n.sender = call.Replies{
		CheckSize: func(bytes int) error { return ports.CheckFrame(bytes + ReplyHeader) },
		MaxSize:   maxFrame,
		Lost:      func() { n.Drops.Add(node.DropReply) },
	}
	n.served.by.Store(&map[string]receiver{})
	n.blocked.since = map[string]time.Time{}
	n.replies.timers = map[member.ID]bool{}
	var err error
	if n.links, n.port, err = ports.OpenChannels("troupe.call", handler{n}); err != nil {
		panic(err) // the names of the node's own ports are fixed and distinct
	}
	n.links.Start(n.port)
	return n
}

// SetView closes the channels to the members that have been removed.
func (n *Service) SetView(v *member.View) { n.links.SetView(v) }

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

// Ended records that a peer has shut down. Flush does not wait for it, also not with later replies.
func (n *Service) Ended(peer member.ID) { n.ended.add(peer) }

// flushPatience is the silence after which Flush gives a peer up. It outlasts the reset of a link.
const flushPatience = 3 * time.Second

// Flush waits until the records sent so far have reached the members that respond. That includes the
// replies of entities.
func (n *Service) Flush(ctx context.Context) {
	var all sync.WaitGroup
	for _, l := range n.ports.Links() {
		if _, isMember := n.View().Member(l.Peer()); isMember && l.Queued() > 0 {
			givesUp := func(silence time.Duration) bool { return silence >= flushPatience || n.ended.has(l.Peer()) }
			all.Go(func() { l.Flush(ctx, givesUp) })
		}
	}
	all.Wait()
}

// FollowAsk has the stage of another node's ask reported to that node, and its cancellation applied.
// reply must come from Replier.
func (n *Service) FollowAsk(reply wire.Replier, t askstate.Tracker) {
	if r, ok := reply.(*replier); ok && !t.IsZero() {
		r.Tracker = t
		n.follower.Follow(&r.Ask)
	}
}

// AskStage returns the stage of an ask that was sent to host: the recorded one, unless host is unreachable.
func (n *Service) AskStage(host member.ID, recorded askstate.Stage) askstate.Stage {
	if host != n.Self && !n.View().Reachable(host) {
		return askstate.StageUnreachable
	}
	return recorded
}

// RejectAll fails all pending asks, at shutdown.
func (n *Service) RejectAll() { n.replies.reject(func(waiting) bool { return true }, errEnded) }

// RejectAt fails the pending asks whose request is at a lost node. Unlike Removed, it allows later ones.
// It also fails those that a failed node has forwarded, since it may not have written them.
func (n *Service) RejectAt(lost, failed func(member.ID) bool) {
	n.replies.reject(func(w waiting) bool { return lost(w.to) || w.via != nil && failed(*w.via) }, ErrPeerRemoved)
}

// A handler passes the records of the service's channels to the part that they concern.
type handler struct{ service *Service }

// Receive implements channel.Handler.
func (h handler) Receive(from *channel.Channel, b *channel.Batch) {
	n := h.service
	for record := b.Next(); record != nil; record = b.Next() {
		switch kind, token, body := call.Parse(record); {
		case kind.IsReply():
			n.resolve(kind, token, body)
		case kind == call.Stage && len(body) == 1:
			n.replies.advance(from, token, askstate.Stage(body[0]))
		case kind == call.Cancel:
			n.follower.Cancel(from.Link().Peer(), token) // without it, the request is only handled in vain
		case kind == kindRequest && n.port.AwaitResume():
			n.serve(from, token, body, b.Waited)
		case kind == kindRequest:
			n.Drops.Add(node.DropPaused)
		default:
			n.Drops.Add(node.DropBadEnvelope)
		}
	}
}

// Closed implements channel.Handler. The replies of a closed link will not arrive.
func (h handler) Closed(l *channel.Link) {
	h.service.follower.LinkClosed()
	h.service.replies.reject(func(w waiting) bool { return w.to == l.Peer() && !w.kept }, ErrPeerRemoved)
}

// Awaits implements channel.Handler.
func (h handler) Awaits(l *channel.Link) bool { return h.service.replies.awaits(l.Peer()) }
