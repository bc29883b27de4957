package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
)

// This file has the part of RFC 6455 that a gateway needs, so that the package links only the standard library.
const (
	opContinuation = 0x0
	opText         = 0x1
	opClose        = 0x8
	opPing         = 0x9
	opPong         = 0xA

	finalBit       = 0x80 // of a frame's first byte
	maskBit        = 0x80 // of its second
	maxShortLength = 125  // also of a control frame
	length16       = 126
	length64       = 127

	normalClosure = 1000
	acceptSuffix  = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
)

var errBadFrame = errors.New("a WebSocket frame is invalid or binary, or its message exceeds 64 MiB")

// upgrade makes the opening handshake.
func (w *call) upgrade(ctx context.Context, session string) (io.ReadWriteCloser, *failure) {
	key := base64.StdEncoding.EncodeToString(randomBytes(16))
	header := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {key}}
	header.Set("Troupe-Session", session)
	response, f := w.send(ctx, header)
	if f != nil {
		return nil, f
	}
	accept := sha1.Sum([]byte(key + acceptSuffix))
	conn, writable := response.Body.(io.ReadWriteCloser)
	if !writable || response.Header.Get("Sec-WebSocket-Accept") != base64.StdEncoding.EncodeToString(accept[:]) {
		_ = response.Body.Close() // nothing was written
		return nil, &failure{status: response.StatusCode, err: errors.New("the route is not a socket, or the HTTP client's transport cannot upgrade a connection")}
	}
	return conn, nil
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.Read(data) // it never fails
	return data
}

func maskedFrame(op byte, payload []byte) []byte {
	data := []byte{finalBit | op}
	switch n := len(payload); {
	case n <= maxShortLength:
		data = append(data, maskBit|byte(n))
	case n <= math.MaxUint16:
		data = binary.BigEndian.AppendUint16(append(data, maskBit|length16), uint16(n))
	default:
		data = binary.BigEndian.AppendUint64(append(data, maskBit|length64), uint64(n))
	}
	mask := randomBytes(4)
	data = slices.Grow(append(data, mask...), len(payload))
	for i, b := range payload {
		data = append(data, b^mask[i%len(mask)])
	}
	return data
}

// readMessage returns the next text message. A close frame is an error.
func readMessage(r io.Reader, onPing func([]byte)) (text []byte, _ error) {
	for expected := byte(opText); ; {
		first, payload, err := readFrame(r, maxResponse-len(text))
		switch {
		case err != nil:
			return nil, err
		case first == finalBit|expected:
			return append(text, payload...), nil
		case first == expected:
			text, expected = append(text, payload...), opContinuation
		case len(payload) > maxShortLength:
			return nil, errBadFrame
		case first == finalBit|opPing:
			onPing(payload)
		case first == finalBit|opClose:
			return nil, fmt.Errorf("the socket was closed with the code %d", binary.BigEndian.Uint16(append(payload, 0, 0)))
		case first != finalBit|opPong:
			return nil, errBadFrame
		}
	}
}

func readFrame(r io.Reader, limit int) (first byte, payload []byte, err error) {
	var head [2]byte
	var length [8]byte
	_, err = io.ReadFull(r, head[:])
	switch head[1] {
	case length16:
		_, err = io.ReadFull(r, length[6:])
	case length64:
		_, err = io.ReadFull(r, length[:])
	default:
		length[7] = head[1]
	}
	n := binary.BigEndian.Uint64(length[:])
	if err != nil || head[1]&maskBit != 0 || n > uint64(limit) {
		return 0, nil, cmp.Or(err, errBadFrame)
	}
	payload = make([]byte, n)
	_, err = io.ReadFull(r, payload)
	return head[0], payload, err
}
