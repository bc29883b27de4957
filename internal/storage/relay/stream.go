package relay

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// window bounds the bytes of a stream that are written and not yet read, wherever they wait.
const window = 256 << 10

// sendWindow returns how much of its window a stream may use. The peers share two windows, so that an exchange
// stays short even if they all send at once. The least is the amount for which a reader gives credit at once.
func sendWindow(peers int) int64 { return int64(max(2*window/max(peers, 2), window/4)) }

var (
	errGap    = fmt.Errorf("the database has lost a part of the stream: %w", syscall.ECONNRESET)
	errSilent = fmt.Errorf("the peer has stopped writing to the database: %w", syscall.ECONNRESET)
)

// A segment is what one exchange carries for one stream.
type segment struct {
	Stream uint64 `cbor:"1,keyasint"`           // the recipient's ID of the stream
	Number uint64 `cbor:"2,keyasint,omitempty"` // counts from 0 in each direction
	Read   int64  `cbor:"3,keyasint,omitempty"` // how many bytes the sender has read in all
	Data   []byte `cbor:"4,keyasint,omitempty"`
	Urgent bool   `cbor:"5,keyasint,omitempty"`
	Last   bool   `cbor:"6,keyasint,omitempty"`
	Reset  bool   `cbor:"7,keyasint,omitempty"` // the sender does not have this stream
}

// A streamKey names one end of a stream. The ID is even at the end that has dialed, and one more at the other.
type streamKey struct {
	peer member.Address
	id   uint64
}

func (k streamKey) dialed() bool   { return k.id%2 == 0 }
func (k streamKey) peerID() uint64 { return k.id ^ 1 }

// A stream is one end of a connection. Its methods never block, and its times are those of the table's clock.
type stream struct {
	streamKey
	urgent  bool   // its bytes do not wait for the next regular exchange
	changed func() // wakes its reader and writer

	unsent            []byte
	written, peerRead int64
	limit             int64  // of their difference; see sendWindow
	sent              uint64 // segments
	sentAt            time.Duration

	unread         bytes.Buffer
	read, reported int64
	received       uint64 // segments
	receivedAt     time.Duration

	closed bool  // by this end
	ended  error // io.EOF if the peer has closed it, or why it broke
}

func (s *stream) write(b []byte) (int, error) {
	switch {
	case s.closed:
		return 0, net.ErrClosed
	case s.ended != nil: // the reader reports the cause, which may be in the peer's last bytes
		return len(b), nil
	}
	n := min(len(b), int(max(s.limit-(s.written-s.peerRead), 0)))
	s.unsent = append(s.unsent, b[:n]...)
	s.written += int64(n)
	return n, nil
}

func (s *stream) readInto(b []byte) (int, error) {
	switch {
	case s.closed:
		return 0, net.ErrClosed
	case s.unread.Len() == 0:
		return 0, s.ended
	}
	n, err := s.unread.Read(b)
	s.read += int64(n)
	return n, err
}

// owesCredit reports whether the peer must hear soon of what was read, so that it can write more.
func (s *stream) owesCredit() bool { return s.read-s.reported >= window/4 }

func (s *stream) hasNews() bool { return len(s.unsent) > 0 || s.closed || s.owesCredit() }

// cannotWait reports whether the stream needs an exchange now.
func (s *stream) cannotWait() bool {
	return s.urgent && s.hasNews() || s.owesCredit() || len(s.unsent) >= window/4
}

// next takes all that waits to be sent.
func (s *stream) next(now time.Duration) segment {
	seg := segment{Stream: s.peerID(), Number: s.sent, Read: s.read, Data: s.unsent, Urgent: s.urgent, Last: s.closed}
	s.sent++
	s.unsent, s.reported, s.sentAt = nil, s.read, now
	return seg
}

// receive returns why the segment ends the stream, or nil.
func (s *stream) receive(now time.Duration, seg segment) error {
	keepsWindow := seg.Read >= s.peerRead && seg.Read <= s.written && s.unread.Len()+len(seg.Data) <= window
	switch {
	case seg.Reset:
		return syscall.ECONNRESET
	case seg.Number != s.received || !keepsWindow:
		return errGap
	}
	s.received++
	s.peerRead, s.receivedAt = seg.Read, now
	s.unread.Write(seg.Data)
	s.changed()
	if seg.Last {
		return io.EOF
	}
	return nil
}
