// Package native connects package transport to networks that have TLS built in, such as QUIC.
package native

import (
	"context"
	"crypto/tls"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// ErrHandshake marks a TLS handshake that either side rejected.
const ErrHandshake = actor.Error("TLS handshake")

// A Listener accepts nothing until StartTLS gives it the configuration for each handshake.
type Listener interface {
	StartTLS(config func() *tls.Config) error
}

// A Conn is a stream within an established TLS session.
type Conn interface {
	Session() tls.ConnectionState
}

// A Dial describes the stream that a dial function is asked for.
type Dial struct {
	Peer    member.ID
	Control bool // the stream carries the control lane
	TLS     func() *tls.Config
}

type dialKey struct{}

// WithDial returns a context for a dial function.
func WithDial(ctx context.Context, d Dial) context.Context {
	return context.WithValue(ctx, dialKey{}, d)
}

// DialOf returns the argument of WithDial.
func DialOf(ctx context.Context) Dial {
	d, _ := ctx.Value(dialKey{}).(Dial)
	return d
}
