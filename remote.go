package troupe

import (
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/wire"
)

// ErrNotServed means that the other node serves no actor under that name.
const ErrNotServed = remote.ErrNotServed

// Serve makes a local actor reachable from other nodes under a name; [Remote]
// refers to it there. The protocol decides which messages may come in. It lasts
// until the node ends; serving a name again replaces the ref.
func Serve[M any](n *Node, name string, ref actor.Ref[M], p *wire.Protocol[M]) error {
	return remote.Serve(n.remote.(*remote.Service), name, ref, p)
}

// Remote returns a ref to the actor served under a name on a node. Delivery is ordered and at most
// once. Tell returns nil once the message is queued on the link, or [wire.ErrNotNamed] for an
// unregistered type. TellWait waits for space on the link, not in the remote mailbox.
func Remote[M any](n *Node, at ID, name string, p *wire.Protocol[M]) actor.Ref[M] {
	return remote.Remote(n.remote.(*remote.Service), at, name, p)
}

// ErrPeerRemoved ends an ask whose recipient's node was removed from the
// cluster before it answered: whether the request was handled is unknown.
const ErrPeerRemoved = remote.ErrPeerRemoved

// ErrReplyLost ends an ask whose reply could not be sent: it exceeds Config.MaxFrame, or the
// asker's node did not take replies for too long.
const ErrReplyLost = call.ErrReplyLost
