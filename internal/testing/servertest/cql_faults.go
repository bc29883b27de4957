package servertest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
)

// A Fault is what happens to a request.
type Fault int

// The client gets an error for either loss.
const (
	Deliver Fault = iota
	LoseRequest
	LoseAnswer
)

// CQLFaults is a dialer for a Cassandra driver that uses protocol version 4 without TLS. The function
// decides on each batch, and may block to delay it.
type CQLFaults func(batch []byte) Fault

// FailPercent loses that share of requests or their answers.
func FailPercent(percent int) CQLFaults {
	return func([]byte) Fault {
		if rand.IntN(100) >= percent {
			return Deliver
		}
		return LoseRequest + rand.N(LoseAnswer)
	}
}

// DialContext implements the driver's Dialer.
func (f CQLFaults) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &faultyConn{Conn: conn, decide: f, answers: bufio.NewReader(conn)}, nil
}

// A frame begins with its version, flags, two bytes of stream ID, its opcode and four bytes of length.
const (
	frameHeader = 9
	opError     = 0x00
	opOptions   = 0x05
	opBatch     = 0x0d
)

type faultyConn struct {
	net.Conn
	decide  CQLFaults
	failing sync.Map // stream IDs
	answers *bufio.Reader
	unread  bytes.Reader
}

// Write takes one frame. It replaces a lost request by one without effect, which keeps its stream answered.
func (c *faultyConn) Write(p []byte) (int, error) {
	if p[4] != opBatch {
		return c.Conn.Write(p)
	}
	frame := slices.Clone(p)
	go func() {
		fault := c.decide(frame[frameHeader:])
		if fault != Deliver {
			c.failing.Store(string(frame[2:4]), true)
		}
		if fault == LoseRequest {
			frame = replaceFrame(frame, opOptions, "")
		}
		_, _ = c.Conn.Write(frame) // Read reports a broken connection
	}()
	return len(p), nil
}

func (c *faultyConn) Read(p []byte) (int, error) {
	if c.unread.Len() == 0 {
		header, err := c.answers.Peek(frameHeader)
		if err != nil {
			return 0, err
		}
		frame := make([]byte, frameHeader+binary.BigEndian.Uint32(header[5:]))
		if _, err := io.ReadFull(c.answers, frame); err != nil {
			return 0, err
		}
		_, fails := c.failing.LoadAndDelete(string(frame[2:4]))
		if fails {
			frame = replaceFrame(frame, opError, "\x00\x00\x00\x00\x00\x0einjected fault")
		}
		c.unread.Reset(frame)
	}
	return c.unread.Read(p)
}

func replaceFrame(frame []byte, opcode byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{frame[0], 0, frame[2], frame[3], opcode}, uint32(len(body))), body...)
}
