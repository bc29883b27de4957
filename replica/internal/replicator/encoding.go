package replicator

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// version begins every message and every record. Records are also stored.
const version = 1

// What follows the header of a record.
const (
	bodyNone = iota // a tombstone
	bodyState
	bodyDelta
)

func (e *Entry) appendHeader(b []byte, body byte) []byte {
	b = fields.AppendBytes(append(b, version), e.Key)
	b = fields.AppendBytes(fields.AppendBytes(b, e.Type.Name), e.Type.Shape)
	b = binary.AppendVarint(binary.AppendVarint(b, e.Created), e.Expires)
	return append(e.marks.append(lattice.Flag(e.Durable).Append(b)), body)
}

// Append appends the entry as a record.
func (e *Entry) Append(b []byte) []byte {
	b = e.appendHeader(b, e.body())
	if e.State == nil {
		return b
	}
	return e.State.Append(b)
}

func (e *Entry) body() byte {
	if e.State == nil {
		return bodyNone
	}
	return bodyState
}

func (e *Entry) record() []byte { return e.Append(make([]byte, 0, e.Size)) }

// deltaRecord returns a record of the change that led to e, or nil if the whole record is to be sent.
func (e *Entry) deltaRecord(d lattice.Delta) []byte {
	if e.Size <= smallEntry || e.State == nil || d.Len() == 0 {
		return nil
	}
	if record := d.Append(e.appendHeader(nil, bodyDelta)); len(record) < int(e.Size) {
		return record
	}
	return nil
}

var errUnknownType = errors.New("the type is not opened on this node")

const maxTypes = 4096

// types interns the types of entries, so that they can be compared as pointers.
type types map[[2]string]*lattice.Type

func (ts types) intern(t lattice.Type) (*lattice.Type, error) {
	id := [2]string{t.Name, t.Shape}
	known := ts[id]
	switch {
	case known != nil && t.Funcs != nil && t.Funcs != known.Funcs:
		return nil, fmt.Errorf("%w: two Go types are named %s; give one a TypeName method", ErrType, t.Name)
	case known != nil:
		return known, nil
	case !t.Valid():
		return nil, errUnknownType
	case len(ts) >= maxTypes:
		return nil, fmt.Errorf("more than %d replicated types", maxTypes)
	}
	ts[id] = new(t)
	return ts[id], nil
}

// decode returns a record's entry, and its delta if it has one instead of a state. With
// errUnknownType, the entry's header is valid.
func (ts types) decode(record []byte) (e Entry, d *lattice.Delta, err error) {
	r := lattice.NewReader(record)
	r.Require(r.Uint() == version, "unknown record version")
	key := r.Bytes()
	name, shape := r.Bytes(), r.Bytes()
	e = Entry{Key: string(key), hash: lattice.Hash(key), Created: r.Int(), Expires: r.Int(), Durable: r.Bool(), marks: readMarks(r)}
	body := r.Uint()
	if !r.Require(body <= bodyDelta, "unknown record body") {
		return e, nil, r.Err
	}
	if e.Type = ts[[2]string{string(name), string(shape)}]; e.Type == nil {
		t := lattice.Type{Name: string(name), Shape: string(shape)}
		if e.Type, err = ts.intern(t); err != nil {
			e.Type = new(t)
			return e, nil, err
		}
	}
	switch body {
	case bodyState:
		e.State = r.State(*e.Type)
	case bodyDelta:
		d = new(r.Delta(*e.Type))
	}
	return e, d, r.End()
}

type kind uint64

// The numbers are part of the protocol.
const (
	kindHello     kind = iota // asks for an empty kindRecords
	kindRecords               // records; for a pull, also the spans to examine next
	kindPull                  // spans of the table called name
	kindWrite                 // one record, which may hold a delta
	kindRead                  // the header of one record, and the digest of the reader's copy
	kindAck                   // digest; for a read, the record if it differs
	kindNoType                // the receiver has not opened the type
	kindOtherType             // the key holds the type called name
	kindDeltaAck              // digest after a write's delta; the record's header if the delta was unusable
)

type message struct {
	kind    kind
	epoch   uint64 // the sender's
	pulled  uint64 // the receiver's latest epoch in which the sender has pulled all its data
	id      uint64 // pairs a reply with its request
	digest  uint64
	name    string
	spans   []span
	records [][]byte
}

// A span summarizes the entries whose keys hash to lo through hi.
type span struct {
	lo, hi  uint64
	sum     uint64
	listed  bool // digests has those of all entries
	digests []uint64
}

func (m message) encode() []byte {
	size := 64
	for _, record := range m.records {
		size += len(record) + 4
	}
	b := append(make([]byte, 0, size), version)
	for _, n := range [...]uint64{uint64(m.kind), m.epoch, m.pulled, m.id, m.digest} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(fields.AppendBytes(b, m.name), uint64(len(m.spans)))
	for _, s := range m.spans {
		for _, n := range [...]uint64{s.lo, s.hi, s.sum} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		b = appendHashes(lattice.Flag(s.listed).Append(b), s.digests)
	}
	for _, record := range m.records {
		b = fields.AppendBytes(b, record)
	}
	return b
}

func decodeMessage(data []byte) (message, error) {
	r := lattice.NewReader(data)
	r.Require(r.Uint() == version, "unknown protocol version")
	m := message{kind: kind(r.Uint()), epoch: r.Uint(), pulled: r.Uint(), id: r.Uint(), digest: r.Uint(), name: string(r.Bytes())}
	for range r.Count(26) {
		s := span{r.Fixed(8), r.Fixed(8), r.Fixed(8), r.Bool(), readHashes[uint64](r)}
		r.Require(s.lo <= s.hi, "empty span")
		m.spans = append(m.spans, s)
	}
	for len(r.Data) > 0 {
		record := r.Bytes()
		r.Require(len(record) > 0, "empty record")
		m.records = append(m.records, record)
	}
	r.Require(m.kind <= kindDeltaAck, "unknown message")
	r.Require(m.kind != kindWrite && m.kind != kindRead || len(m.records) == 1, "request without one record")
	return m, r.Err
}

func appendHashes[H ~uint64](b []byte, hashes []H) []byte {
	b = binary.AppendUvarint(b, uint64(len(hashes)))
	for _, h := range hashes {
		b = binary.BigEndian.AppendUint64(b, uint64(h))
	}
	return b
}

func readHashes[H ~uint64](r *lattice.Reader) (hashes []H) {
	for range r.Count(8) {
		hashes = append(hashes, H(r.Fixed(8)))
	}
	return hashes
}
