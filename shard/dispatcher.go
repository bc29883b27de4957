package shard

import (
	"cmp"
	"fmt"
	"time"
	"unsafe"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/custody"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/inbound"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// A placementPort takes the frames of the placement protocol, which travel in the control lane.
type placementPort struct {
	*env
	ready chan struct{} // is closed once the type is connected, because frames can arrive before that
}

func (p placementPort) Receive(from troupe.ID, _ peerlink.Lane, frame []byte) {
	<-p.ready
	p.homes.receive(from, frame)
}

// NoPort hears that a node has not joined the type.
func (p placementPort) NoPort(from troupe.ID) { p.control.NoPort(from) }

// A dispatcher implements [channel.Handler]. It passes each record to the part that it concerns.
type dispatcher struct {
	*router

	// awaitResume waits while the node is paused, and reports false if it will not resume.
	awaitResume func() bool
}

// A delivery is what the records of one batch share.
type delivery struct {
	from     *channel.Channel
	owner    outbound.Owner
	sender   *inbound.Peer // nil until the first request
	arrived  time.Time     // when the batch would have arrived without a wait in its channel; set with sender
	waited   time.Duration
	prepared int           // the requests ahead that prepare has seen
	slab     *inbound.Slab // for those; may be nil
}

// Receive implements [channel.Handler]. While the node is paused, it takes replies, but waits at
// the first other record.
func (d *dispatcher) Receive(from *channel.Channel, b *channel.Batch) {
	in := delivery{from: from, owner: d.sender.From(from.Link()), waited: b.Waited}
	defer in.owner.End()
	for record := b.Next(); record != nil; record = b.Next() {
		var err error
		switch kind, token, body := call.Parse(record); {
		case kind.IsReply(), kind == call.Stage, kind == envelope.KindHandled, kind == envelope.KindReturned:
			err = d.settle(&in.owner, kind, token, body)
		case !d.awaitResume():
			d.accounts.Counts.Add(message.DropEnded)
		case kind == envelope.KindRequest:
			d.prepare(&in, record, b)
			err = d.request(&in, token, body)
		default:
			err = d.other(&in, kind, token, body)
		}
		if err != nil {
			d.discard(from.Link().Peer(), message.DropEnvelope, err)
		}
	}
}

func (d *dispatcher) settle(owner *outbound.Owner, kind call.Kind, token uint64, body []byte) error {
	shard, needsFlush, err := owner.Settle(kind, token, body)
	if needsFlush {
		d.flush(shard)
	}
	return err
}

func (d *dispatcher) flush(shard int) {
	if s, exists := d.slots.numbered(shard); exists {
		s.flush(time.Now())
	}
}

// prepare does the work that is cheaper for a request and those behind it together. It preloads their
// entities, and allocates their memory.
func (d *dispatcher) prepare(in *delivery, request []byte, b *channel.Batch) {
	if in.prepared > 0 {
		in.prepared--
		return
	}
	if in.sender == nil {
		in.sender, in.arrived = d.receiver.From(in.from.Link()), time.Now().Add(-in.waited)
	}
	ids := append(make([][]byte, 0, host.PreloadSize), envelope.RecipientOf(request))
	size := inbound.RoomFor(request)
	for record := range b.Upcoming {
		id := envelope.RecipientOf(record)
		if id == nil || len(ids) == cap(ids) {
			break
		}
		ids = append(ids, id)
		size += inbound.RoomFor(record)
	}
	in.prepared, in.slab = len(ids)-1, nil
	if in.prepared > 0 {
		d.hosts.Preload(ids)
		in.slab = in.sender.NewSlab(len(ids), size)
	}
}

// request delivers a request. One for an active entity takes no lock of its shard.
func (d *dispatcher) request(in *delivery, token uint64, body []byte) error {
	var header envelope.Request
	id, payload, err := header.Parse(token, body)
	if err != nil {
		return err
	}
	var deadline time.Time
	if header.Left > 0 {
		deadline = in.arrived.Add(header.Left)
	}
	q, isAdmitted := in.sender.Admit(in.from, &header, deadline, header.Left-in.waited, in.slab)
	a := arrival{from: in.from.Link().Peer(), epoch: header.Epoch, isAdmitted: isAdmitted && !d.hasReached(retired)}
	if d.loads != nil {
		d.countBytes(header.Shard, len(payload))
	}

	var mailbox *cell.Core
	e := d.hosts.Find(unsafe.String(unsafe.SliceData(id), len(id))) // the lookup keeps no reference
	if e != nil && a.isAdmitted {
		mailbox = e.MailboxAt(header.Shard, header.Epoch)
	}
	decoded, err := d.codec.receive(payload, q, mailbox, in.slab)
	if isDelivered := decoded == nil && err == nil; isDelivered {
		e.CountUse()
		return nil
	}

	m := &message.Message{ID: string(id), Body: decoded, Size: len(payload), Payload: payload, Deadline: deadline}
	s, exists := d.slots.numbered(header.Shard)
	if !exists {
		a.err = fmt.Errorf("shard %d of %d: %w", header.Shard, d.typ.Shards, ErrDisagree)
		d.dropUnread(m, q, a)
		return nil
	}
	a.err = cmp.Or(d.checkShard(header.Shard, m.ID), err)
	traffic{s}.accept(m, q, a)
	return nil
}

func (d *dispatcher) countBytes(shard, bytes int) {
	if s, exists := d.slots.numbered(shard); exists {
		s.received.Add(uint64(bytes))
	}
}

// other takes the records that do not come with every call.
func (d *dispatcher) other(in *delivery, kind call.Kind, token uint64, body []byte) error {
	peer := in.from.Link().Peer()
	switch kind {
	case call.Cancel:
		if accepted := d.receiver.Cancel(peer, token); !accepted {
			d.accounts.Counts.Add(control.DropBusy)
		}
		return nil
	case envelope.KindMarker, envelope.KindBacklogEnd, envelope.KindLost:
		return d.notice(in, kind, body)
	case envelope.KindClaim:
		return d.claim(in, token, body)
	case envelope.KindReport:
		return d.report(peer, body)
	default:
		return d.custody.Receive(peer, kind, token, body)
	}
}

// notice takes a record about a shard's ownership. A marker waits while the control loop is busy, which
// slows that lane of that peer.
func (d *dispatcher) notice(in *delivery, kind call.Kind, body []byte) error {
	n, err := envelope.ParseNotice(body)
	if err != nil {
		return err
	}
	s, exists := d.slots.numbered(n.Shard)
	peer := in.from.Link().Peer()
	switch {
	case !exists:
		d.discard(peer, message.DropDisagree, fmt.Errorf("shard %d of %d: %w", n.Shard, d.typ.Shards, ErrDisagree))
	case kind == envelope.KindMarker:
		d.control.Mark(region.Marked{From: peer, Shard: s.shard, Epoch: n.Epoch})
	case kind == envelope.KindBacklogEnd:
		d.control.Mark(region.BacklogDone{From: peer, Shard: s.shard, Epoch: n.Epoch})
	case in.owner.Lose(n):
		s.flush(time.Now())
	}
	return nil
}

// claim records a custodian of a sender's requests. It answers unless the claim is that sender's introduction.
func (d *dispatcher) claim(in *delivery, upto uint64, body []byte) error {
	sender, custodian, err := custody.ParseClaim(body)
	if err != nil {
		return err
	}
	report := d.receiver.Claim(custodian, sender, upto)
	if custodian == in.from.Link().Peer() {
		in.from.Put(0, report.Record(), nil)
	}
	return nil
}

// report takes an owner's report. This node passes a final one on to the sender that it is about,
// because the owner could not reach that node.
func (d *dispatcher) report(from troupe.ID, body []byte) error {
	r, err := envelope.ParseReport(body)
	switch {
	case err != nil:
		return err
	case r.Sender == d.self && r.IsFinal:
		d.sender.ApplyReport(r)
		d.reviewRoutes()
		return nil
	case r.IsFinal && from == r.Owner:
		d.links.Link(r.Sender).First().Put(0, r.Record(), nil)
	}
	d.custody.ApplyReport(r)
	return nil
}

// Closed implements [channel.Handler].
func (d *dispatcher) Closed(*channel.Link) {
	d.receiver.LinkClosed()
	d.reviewRoutes()
}

// Awaits implements [channel.Handler].
func (d *dispatcher) Awaits(l *channel.Link) bool { return d.sender.Awaits(l) }
