package gateway

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"
)

const (
	// closeWithin is how long a client has to confirm a close code.
	closeWithin = 2 * time.Second
	// fragmentBytes splits a large frame, so that pings and pongs can pass it, and a slow client has Timeout for each
	// part. A fragment is larger than two of the library's write buffers, and so leaves nothing in that.
	fragmentBytes = 32 << 10
	// pingBytes is how much is written between two pings. A client behind deep network buffers then keeps sending
	// pongs while it reads, though the latest ping is far from it.
	pingBytes = 32 << 10
)

// The first bytes of control frames (RFC 6455, section 5.5). The link writes pings and pongs itself, because the library
// needs a goroutine for each ping until its pong, and gives up after 5 s whatever Timeout is.
const closeCode, pingCode, pongCode = 0x88, 0x89, 0x8A

// A link writes to a WebSocket. It is safe for concurrent use.
type link struct {
	ws     *websocket.Conn
	conn   *timedConn
	splits bool // a large frame is sent as several messages; set before the first write

	frames    turn // for all fragments of a frame; is taken before parts
	parts     turn // for a fragment, a ping or a pong
	sincePing int  // bytes; belongs to parts
}

// A turn is a lock that serves its waiters in order.
type turn chan struct{}

func (t turn) take()    { t <- struct{}{} }
func (t turn) release() { <-t }

// newLink returns a link that still lacks its connection.
func newLink(timeout time.Duration) *link {
	return &link{conn: &timedConn{writeWithin: timeout}, frames: make(turn, 1), parts: make(turn, 1)}
}

func (l *link) write(frame []byte) error {
	l.frames.take()
	defer l.frames.release()
	if len(frame) <= fragmentBytes {
		return l.writeMessage(frame)
	}
	if l.splits {
		return l.writeSplit(frame)
	}
	return l.writeFragments(frame)
}

func (l *link) writeMessage(text []byte) error {
	return l.writePart(len(text), func() error { return l.ws.Write(context.Background(), websocket.MessageText, text) })
}

// writeSplit sends a frame as several messages, after one with their number. A script sees only
// whole messages, so on a slow network it would take one large message for silence.
func (l *link) writeSplit(frame []byte) error {
	var parts [][]byte
	for len(frame) > 0 {
		n := min(len(frame), fragmentBytes)
		for n < len(frame) && !utf8.RuneStart(frame[n]) {
			n--
		}
		parts, frame = append(parts, frame[:n]), frame[n:]
	}
	err := l.writeMessage(fmt.Appendf(nil, `{"parts":%d}`, len(parts)))
	for i := 0; err == nil && i < len(parts); i++ {
		err = l.writeMessage(parts[i])
	}
	return err
}

func (l *link) writeFragments(frame []byte) error {
	w, err := l.ws.Writer(context.Background(), websocket.MessageText)
	for err == nil && len(frame) > 0 {
		fragment := frame[:min(len(frame), fragmentBytes)]
		frame = frame[len(fragment):]
		err = l.writePart(len(fragment), func() error {
			_, err := w.Write(fragment)
			if err != nil || len(frame) > 0 {
				return err
			}
			return w.Close()
		})
	}
	return err
}

func (l *link) writePart(size int, write func() error) error {
	l.parts.take()
	defer l.parts.release()
	err := write()
	l.sincePing += size
	if err == nil && l.sincePing >= pingBytes {
		l.sincePing = 0
		_, err = l.conn.Write(controlFrame(pingCode, nil))
	}
	return err
}

// writeControl leaves it to the reader to notice a broken connection.
func (l *link) writeControl(code byte, payload []byte) {
	l.parts.take()
	defer l.parts.release()
	_, _ = l.conn.Write(controlFrame(code, payload))
}

func controlFrame(code byte, payload []byte) []byte {
	return slices.Concat([]byte{code, byte(len(payload))}, payload)
}

// pong answers a client's ping, and tells the library not to.
func (l *link) pong(_ context.Context, payload []byte) bool {
	l.writeControl(pongCode, payload)
	return false
}

// A closure is how a socket ends. The zero value cuts it off.
type closure struct {
	code   websocket.StatusCode
	reason string
	frame  []byte // sent first
}

// close ignores errors, because the client may have gone.
func (l *link) close(c closure) {
	if c.code == 0 {
		_ = l.ws.CloseNow()
		return
	}
	if c.frame != nil {
		_ = l.write(c.frame)
	}
	limit := time.AfterFunc(closeWithin, func() { _ = l.conn.Close() })
	defer limit.Stop()
	_ = l.ws.Close(c.code, c.reason)
}
