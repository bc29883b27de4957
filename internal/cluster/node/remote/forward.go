package remote

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// Forwarded is implemented by the replier of an ask that came from another node. A node that
// forwards the ask names its origin, so that the reply goes straight to the asker.
type Forwarded interface {
	Origin() (asker member.ID, correlation uint64)
}

// PeerGone reports whether a send failed because the link is closed for good.
func PeerGone(err error) bool {
	return errors.Is(err, peerlink.ErrClosed) || errors.Is(err, peerlink.ErrQuarantined)
}

// TellError wraps the error of a send. A full link also matches [actor.ErrFull].
func TellError(to string, err error) error {
	if errors.Is(err, transport.ErrFull) {
		return fmt.Errorf("tell %s: %w: %w", to, actor.ErrFull, err)
	}
	return fmt.Errorf("tell %s: %w", to, err)
}
