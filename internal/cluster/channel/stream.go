package channel

import "time"

// A Stream sends records in order, through the channel of its link that the load suggests. It changes
// the channel only when the peer has dispatched its last record, so none can overtake another.
// Its user must serialize the calls.
type Stream struct {
	link    *Link
	id      uint64
	channel *Channel // of the last record
	last    mark
}

// NewStream returns a stream of a link. Streams with the same ID wait for each other's large records.
func NewStream(l *Link, id uint64) Stream {
	return Stream{link: l, id: id, channel: l.First()}
}

// Offer queues a copy of a record, which is head followed by body. It returns a
// *transport.FullError if too much is unacknowledged, and peerlink.ErrClosed if the link is closed.
func (s *Stream) Offer(head, body []byte) error {
	wanted := uint8(0)
	if width := s.link.width.Load(); width > 1 {
		wanted = uint8(s.id % uint64(width))
	}
	if wanted != s.channel.index && s.channel.hasArrived(s.last) {
		s.channel, s.last = s.link.channel(wanted), 0
	}
	at, err := s.channel.offer(s.id, head, body, s.link.set.queue)
	if err == nil {
		s.last = at
	}
	return err
}

// Put is Offer without the limit, for a small record that must follow the earlier ones.
func (s *Stream) Put(record []byte) {
	if at, err := s.channel.offer(s.id, record, nil, unlimited); err == nil {
		s.last = at
	}
}

const unlimited = int(^uint(0) >> 1)

// Silence returns for how long the peer has acknowledged nothing that the stream's channel has sent.
// It is zero if nothing is unacknowledged.
func (s *Stream) Silence(now time.Time) time.Duration { return s.channel.silence(now) }

// Ping sends an empty record, unless an acknowledgement is awaited already. Silence then reveals a
// peer that has stopped reading the lane.
func (s *Stream) Ping() { s.channel.ping() }
