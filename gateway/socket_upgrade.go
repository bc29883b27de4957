package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/coder/websocket"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/upgraded"
)

// serveSocket returns after the upgrade, so that an open socket holds nothing of the HTTP server.
func (x *exchange) serveSocket() error {
	if x.r.URL.RawQuery != "" { // it may have a token, and tracing middleware records it
		trace.SpanFromContext(x.r.Context()).SetAttributes(attribute.String("url.query", "REDACTED"))
	}
	err := x.checkUpgrade()
	if err != nil {
		return err
	}
	s := &socket{exchange: x.detach()}
	s.session, err = takeSession(s.r)
	if err == nil {
		err = decodeToken(s.r.Header)
	}
	if err == nil {
		s.caller, s.id, err = s.authorizeCopy(x.route.call.Method)
	}
	if err == nil {
		s.withheld = make([]atomic.Bool, len(x.route.socket.watched))
		err = s.authorizeViews()
	}
	if err == nil {
		err = x.route.socket.callers.acquire(s.caller)
	}
	if err != nil {
		return x.refuseSocket(x.problemOf(err))
	}
	s.link, err = x.upgradeAsStream()
	if s.link == nil {
		x.route.socket.callers.release(s.caller)
		return err
	}
	measure(x, nil)
	s.link.splits = s.session.parts
	s.start(x.handOver())
	return nil
}

// upgradeAsStream is upgrade for a link that counts towards MaxStreams.
func (x *exchange) upgradeAsStream() (*link, error) {
	if err := admitStream(x); err != nil {
		return nil, err
	}
	l, err := x.upgrade()
	if l == nil {
		x.api.streams.Add(-1)
	}
	return l, err
}

func (x *exchange) checkUpgrade() error {
	write := *x.r
	write.Method = http.MethodPost // the check passes every GET
	err := x.api.checkOrigin(&write)
	if err != nil {
		return err
	}
	p := &problem{Status: http.StatusUpgradeRequired, Code: "upgrade-required"}
	switch {
	case x.r.ProtoMajor != 1 || x.r.ProtoMinor != 1:
		p.Detail = "this route is a WebSocket, which needs HTTP/1.1, but the client or a proxy has used " + x.r.Proto
	case x.r.Method != http.MethodGet || !lists(x.r.Header["Upgrade"], "websocket") || !lists(x.r.Header["Connection"], "upgrade"):
		p.Detail = "this route is a WebSocket; connect with a WebSocket client, and have each proxy pass on the headers Upgrade and Connection"
		x.w.Header().Set("Connection", "Upgrade")
		x.w.Header().Set("Upgrade", "websocket")
	default:
		return nil
	}
	return p
}

// detach returns an exchange without a response, whose request outlives the handler. It leaves the request's trace,
// which would otherwise gather the calls of hours.
func (x *exchange) detach() exchange {
	ctx := context.WithoutCancel(x.r.Context())
	r := x.r.Clone(trace.ContextWithSpanContext(ctx, trace.SpanContext{}))
	r.Body = http.NoBody
	return exchange{api: x.api, r: r, route: x.route, id: x.id, arg: new(entity.None)}
}

// refuseSocket reports a problem after the upgrade, because a browser hides the status of a refused one.
func (x *exchange) refuseSocket(p *problem) error {
	measure(x, p)
	l, err := x.upgrade()
	if l != nil {
		l.close(x.closureFor(p))
	}
	return err
}

// upgrade returns neither a link nor an error if it has answered an invalid handshake.
func (x *exchange) upgrade() (l *link, err error) {
	if !canHijack(x.w) {
		err = fmt.Errorf("a middleware's ResponseWriter needs an Unwrap method: %w", http.ErrNotSupported)
		return nil, x.hide(err, http.StatusInternalServerError, "internal", "the server has logged the cause")
	}
	l = newLink(x.api.Timeout)
	l.ws, _ = websocket.Accept(&hijacker{x.w, l.conn}, x.r, &websocket.AcceptOptions{ // the response has the error
		InsecureSkipVerify: true, // checkUpgrade has checked the origin
		Subprotocols:       x.subprotocols(),
		OnPingReceived:     l.pong,
	})
	if l.ws == nil {
		x.api.refused.Add("invalid")
		return nil, nil
	}
	l.ws.SetReadLimit(-1) // the socket applies MaxBody, so that it can send a problem first
	return l, nil
}

// subprotocols confirms the client's first, unless a middleware has chosen one. That header is the only one in which
// a script can send a token, and a browser fails if none is confirmed.
func (x *exchange) subprotocols() []string {
	first, _, _ := strings.Cut(x.r.Header.Get(protocolHeader), ",")
	return []string{cmp.Or(x.w.Header().Get(protocolHeader), strings.TrimSpace(first))}
}

// handOver takes the connection out of its server's limit, and returns the sockets that the server's shutdown closes.
func (x *exchange) handOver() *upgraded.Set {
	if host, ok := x.r.Context().Value(upgraded.HostKey{}).(upgraded.Host); ok {
		host.Release()
		return host.Sockets
	}
	server, _ := x.r.Context().Value(http.ServerContextKey).(*http.Server)
	a := x.api
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sockets[server] != nil {
		return a.sockets[server]
	}
	sockets := new(upgraded.Set)
	a.sockets[server] = sockets
	if server != nil {
		server.RegisterOnShutdown(func() {
			ctx, cancel := context.WithTimeout(context.Background(), maxSilence)
			defer cancel()
			sockets.Shutdown(ctx)
		})
	}
	return sockets
}
