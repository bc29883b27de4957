package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport/internal/native"
)

// What is wrong with the security of a link, as far as this side can tell.
const (
	errTLS    = native.ErrHandshake
	errSecret = actor.Error("has not proved that it knows Config.Secret")
)

// misfit tells whether an attempt came to nothing because the two sides do not
// agree on the security of their links. That needs somebody's hand, where a node
// that is not there yet may come.
func misfit(err error) bool {
	switch refusal(err) {
	case peerlink.RefusedTLS, peerlink.RefusedCertificate, peerlink.RefusedName, peerlink.RefusedSecret:
		return true
	default:
		return errors.Is(err, errTLS) || errors.Is(err, errSecret) || alerted(err)
	}
}

// metMismatch tells whether an attempt has certainly met somebody, who cannot talk to
// this node.
func metMismatch(err error) bool {
	return refusal(err) == peerlink.RefusedVersion || misfit(err) && !hungUp(err) && !timedOut(err)
}

func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || peerlink.ConnReset(err) || peerlink.BrokenPipe(err)
}

func timedOut(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// alerted tells whether the peer ended TLS after this side took the handshake for
// done, as it does with a certificate that it does not like.
func alerted(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// advice tells people what to do about an attempt that made no link; empty when
// the error says so itself, or nobody knows.
func advice(err error) string {
	_, lookup := errors.AsType[*net.DNSError](err)
	switch {
	case refusal(err) == peerlink.RefusedSecret || errors.Is(err, errSecret):
		return "give both nodes the same Config.Secret"
	case misfit(err):
		return "give both nodes Config.TLS or both Config.Secret, and certificates that are valid, name their hosts and come from one authority"
	case lookup:
		return "correct the name, or see why it cannot be looked up here"
	case peerlink.ConnRefused(err):
		return "nothing is listening: start the node, or correct the address; both nodes must use the same transport"
	case timedOut(err):
		return "see whether that host runs, and whether a firewall stands between; both nodes must use the same transport"
	case hungUp(err):
		return "if it lasts, see whether Config.TLS or Config.Secret is set there and not here"
	default:
		return ""
	}
}
