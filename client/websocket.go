package client

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/coder/websocket"
)

// An upgrade is the transport of one opening handshake. It sends the library's request as an attempt of a call.
type upgrade struct {
	call    *call
	timed   timedReader // without its reader
	status  int
	conn    *socketTransport
	failure *failure
}

// RoundTrip implements http.RoundTripper.
func (u *upgrade) RoundTrip(r *http.Request) (*http.Response, error) {
	response, f := u.call.send(r.Context(), r.Header.Clone())
	if f != nil {
		u.failure = f
		return nil, errors.New("the handshake has failed")
	}
	u.status = response.StatusCode
	conn, writable := response.Body.(io.ReadWriteCloser)
	if !writable {
		_ = response.Body.Close() // otherwise the library would wait for some of it
		response.Body = http.NoBody
		return response, nil
	}
	u.timed.Reader = conn
	u.conn = &socketTransport{Reader: u.timed, Closer: conn, out: conn}
	response.Body = u.conn
	return response, nil
}

// dial opens the connection of a link.
func (u *upgrade) dial(ctx context.Context, session string, l *link) *failure {
	conn, _, err := websocket.Dial(ctx, "http://gateway", &websocket.DialOptions{ //nolint:bodyclose // the connection owns the body
		HTTPClient:     &http.Client{Transport: u}, // which ignores that URL
		HTTPHeader:     http.Header{"Troupe-Session": {session}},
		OnPingReceived: l.onPing,
	})
	switch {
	case u.failure != nil:
		return u.failure
	case err != nil && u.status == 0:
		return interrupted(ctx, err)
	case err != nil:
		return &failure{status: u.status, err: errors.New("the route is not a socket, or the HTTP client's transport cannot upgrade a connection")}
	}
	conn.SetReadLimit(maxResponse)
	l.conn, l.transport = conn, u.conn
	return nil
}

// A socketTransport is the connection beneath a WebSocket. It ends with the close frame, because the library would
// wait for the answer to that frame, and a dead gateway must not delay the next connection.
type socketTransport struct {
	io.Reader
	io.Closer
	out     io.Writer
	closing atomic.Bool // the next frame is the last
}

func (t *socketTransport) Write(frame []byte) (int, error) {
	isLast := t.closing.Load()
	n, err := t.out.Write(frame)
	if isLast {
		_ = t.Close() // the connection is of no further use
	}
	return n, err
}

// pongFrame returns a masked pong (RFC 6455, section 5.5.3). The library has no function that sends one.
func pongFrame(payload []byte) []byte {
	const finalPong, masked = 0x8A, 0x80
	var mask [4]byte
	_, _ = rand.Read(mask[:]) // it never fails
	frame := append([]byte{finalPong, masked | byte(len(payload))}, mask[:]...)
	for i, b := range payload {
		frame = append(frame, b^mask[i%len(mask)])
	}
	return frame
}
