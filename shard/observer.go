package shard

import (
	"context"
	"encoding/binary"
	"hash/crc32"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// An intercepted is the context of a send whose interceptors have run.
type intercepted struct {
	context.Context
	metadata observe.Metadata
}

// A tag is a message's metadata, and its receipt if it has no other. A nil tag is none.
type tag struct{ metadata observe.Metadata }

func newTag(md observe.Metadata) *tag {
	if md == "" {
		return nil
	}
	return &tag{md}
}

func tagOf(r extension.Receipt) *tag {
	if c, ok := r.(observe.Carrier); ok {
		md, _ := c.Carried()
		return newTag(md)
	}
	return nil
}

func (*tag) Handled() {}

func (t *tag) Carried() (m observe.Metadata, durable bool) {
	if t == nil {
		return "", false
	}
	return t.metadata, false
}

// A tagPort sends metadata in a frame of its own, directly before its message in the same lane.
// A node without interceptors has not opened this port. It says so once, and then gets no more.
//
// A frame is the shard number and the CRC-32 of the message's frame, each in 4 bytes, and the
// metadata.
type tagPort struct {
	port    port
	without syncmap.Map // set of troupe.ID
	last    syncmap.Map // tagStream to announcedTag
}

type tagStream struct {
	from  troupe.ID
	shard int32
}

type announcedTag struct {
	checksum uint32
	tag      *tag
}

const tagHeader = 8

// announce precedes the sending of frame. The slot's lock must be held over both.
func (p *tagPort) announce(to troupe.ID, lane peerlink.Lane, shard int, frame []byte, t *tag) error {
	if _, without := p.without.Load(to); without {
		return nil
	}
	b := binary.BigEndian.AppendUint32(make([]byte, 0, tagHeader+len(t.metadata)), uint32(shard))
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(frame))
	return p.port.Send(to, lane, append(b, t.metadata...))
}

func (p *tagPort) Receive(from troupe.ID, _ peerlink.Lane, b []byte) {
	if len(b) > tagHeader && len(b) <= tagHeader+intercept.MaxMetadata {
		stream := tagStream{from, int32(binary.BigEndian.Uint32(b))}
		p.last.Store(stream, announcedTag{binary.BigEndian.Uint32(b[4:]), newTag(observe.Metadata(b[tagHeader:]))})
	}
}

// take returns the tag of a received frame. p may be nil.
func (p *tagPort) take(from troupe.ID, shard int32, frame []byte) *tag {
	if p == nil {
		return nil
	}
	v, _ := p.last.LoadAndDelete(tagStream{from, shard})
	if a, ok := v.(announcedTag); ok && a.checksum == crc32.ChecksumIEEE(frame) {
		return a.tag
	}
	return nil
}

func (p *tagPort) NoPort(from troupe.ID) { p.without.Store(from, true) }

// forget drops what is known of removed nodes.
func (p *tagPort) forget(v *troupe.View) {
	for id := range p.without.Range {
		if _, member := v.Member(id.(troupe.ID)); !member {
			p.without.Delete(id)
		}
	}
	for stream := range p.last.Range {
		if _, member := v.Member(stream.(tagStream).from); !member {
			p.last.Delete(stream)
		}
	}
}

func (p *tagPort) close() {
	if p != nil {
		p.port.Close()
	}
}

// openTagPort returns nil on a node without interceptors.
func openTagPort(n node, typeName string) (p *tagPort, err error) {
	if observe.Of(n).Chain == nil {
		return nil, nil
	}
	p = new(tagPort)
	if p.port, err = n.Open("troupe.metadata/"+typeName, p); err != nil {
		return nil, err
	}
	n.Subscribe(p.forget)
	return p, nil
}
