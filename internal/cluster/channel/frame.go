package channel

import (
	"encoding/binary"
	"errors"
	"math"
	"time"
)

var le = binary.LittleEndian

var errMalformed = errors.New("channel: malformed frame")

// A frameKind says what a frame is for. Only a batch has more than a header.
type frameKind uint8

const (
	frameBatch frameKind = iota + 1
	frameAck             // only acknowledges
	frameProbe           // asks for a frameAck, or for a frameGap if a batch up to its number is missing
	frameGap             // asks for all unacknowledged batches again
)

// A header starts every frame.
type header struct {
	kind frameKind
	lane uint8 // the channel's index in its link

	// from and to identify the two ends of the link. to is zero until the sender has heard from its peer.
	from, to uint32

	// round counts how often the sender has gone back to its first unacknowledged batch. A frameGap
	// names the round in which the gap was seen, so that one loss causes one resend.
	round uint32

	number uint64        // of a batch; in a probe, that of the last batch that was sent
	ack    uint64        // the last batch that the sender has received and dispatched
	waited time.Duration // how long a batch has been kept before this transmission
}

const (
	headerSize = 2 + 3*4 + 2*8 + 4
	maxLanes   = 64
)

// put writes the header to the start of dst.
func (h header) put(dst []byte) {
	dst[0], dst[1] = byte(h.kind), h.lane
	le.PutUint32(dst[2:], h.from)
	le.PutUint32(dst[6:], h.to)
	le.PutUint32(dst[10:], h.round)
	le.PutUint64(dst[14:], h.number)
	le.PutUint64(dst[22:], h.ack)
	le.PutUint32(dst[30:], uint32(min(h.waited.Milliseconds(), math.MaxUint32)))
}

// parseFrame splits a frame into its header and its entries.
func parseFrame(frame []byte) (h header, entries []byte, err error) {
	if len(frame) < headerSize {
		return header{}, nil, errMalformed
	}
	h = header{
		kind: frameKind(frame[0]), lane: frame[1],
		from: le.Uint32(frame[2:]), to: le.Uint32(frame[6:]), round: le.Uint32(frame[10:]),
		number: le.Uint64(frame[14:]), ack: le.Uint64(frame[22:]),
		waited: time.Duration(le.Uint32(frame[30:])) * time.Millisecond,
	}
	if h.kind < frameBatch || h.kind > frameGap || h.lane >= maxLanes || h.from == 0 {
		return header{}, nil, errMalformed
	}
	return h, frame[headerSize:], nil
}

// A batch consists of entries. Each is a kind, a length of two bytes, and that many bytes.
const (
	entryRecord   byte = iota + 1 // a whole record; an empty one only asks for an acknowledgement
	entryPart                     // a part of a large record
	entryLastPart                 // the part that completes it

	entryHeader = 1 + 2

	// maxEntry is the most that one entry holds. A batch with such an entry still fits the
	// smallest frame limit, and one segment of the transport.
	maxEntry = 60 << 10
)
