// Package envelope defines the frames that nodes exchange for one entity type.
package envelope

import (
	"encoding/binary"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// What travels on a type's port begins with one of these.
const (
	Message   byte = iota + 1 // a user's message, in the shard's lane
	Marker                    // behind the last message of a region, in the shard's lane
	CarryDone                 // behind what the previous host carried over, in the shard's lane
	Control                   // between regions and coordinator, in the control lane
	Relayed                   // a user's message with an ask of another node than the sender
	Redirect                  // an ask of the receiver was passed on to another home
	Confirm                   // what an owner tells a sender of its messages, in the control lane
	Question                  // a sender asks what became of its messages, in the shard's lane

	Queued  // owner to sender: these asks are queued
	Running // owner to sender: these asks have reached their handlers
	Cancel  // sender to owner: these asks were cancelled

	EntrustAck    // custodian to leaving node: the Entrust with this correlation is held
	Entrust       // leaving node to custodian: an unacknowledged message
	ProxyQuestion // custodian to owner: a Question on behalf of the original sender
	ProxyAnswer   // owner to custodian: the confirmation
	ProxyMessage  // custodian to owner: a redelivery
)

// The flags of a user's message. One without any is delivered at most once.
const (
	FlagKept    byte = 1 << iota // its sender keeps it until it is acknowledged
	FlagCarried                  // its sender is another node: a previous owner carries it over
	FlagRepeat                   // an owner before this one may have handled it
	FlagStatus                   // an ask whose sender wants Queued and Running
	FlagEntity                   // an ask made by an entity or singleton
	FlagStarted                  // an ask that a handler has stashed or forwarded
)

// AskFlags returns the flags that describe the ask in a kept message, if there is one.
func AskFlags(ask askstate.Tracker) (flags byte) {
	if managed, _ := ask.Asker(); managed {
		flags |= FlagEntity
	}
	if ask.Started() {
		flags |= FlagStarted
	}
	return flags
}

// MaxOverhead bounds the envelopes around one message, without the entity ID.
const MaxOverhead = 1024

// ErrEnvelope means that what arrived is not what this version sends.
const ErrEnvelope = actor.Error("shard: envelope not understood")

// A Header precedes a message's name and payload. Its fields up to the ID have fixed offsets, so
// that the epoch and correlation can be set after encoding.
type Header struct {
	Kind        byte
	Hops        uint8
	Flags       byte
	Shard       int32
	Epoch       protocol.Epoch
	Correlation uint64        // of an ask; 0 for a tell
	Remaining   time.Duration // until the asker gives up; 0 for never. The time left travels, not the instant: clocks differ.
	Number      uint64        // of a message that is kept; this and after do not travel otherwise
	After       uint64        // the one in front of it that its sender keeps; 0 for none
	ID          string        // of the entity; empty in markers
	Node        troupe.ID     // the asker of a Relayed, the new home of a Redirect, or the original sender
	Sender      troupe.ID     // the original sender, with FlagCarried
}

// named reports whether the envelope has a node in it.
func (e Header) named() bool {
	return e.Kind == Relayed || e.Kind == Redirect || e.Custodial()
}

// Custodial reports whether the frame is about the messages of a sender that has left.
func (e Header) Custodial() bool { return Entrust <= e.Kind && e.Kind <= ProxyMessage }

// Offsets of the fixed part; all integers are big endian.
const (
	atHops        = 1
	AtFlags       = 2
	atShard       = 3
	atTerm        = 7
	atN           = 15
	atCorrelation = 23
	AtRemaining   = 31 // in microseconds
	FixedSize     = 39
	atNumber      = FixedSize // if it is kept
	atAfter       = atNumber + 8
	KeptSize      = 16
)

// Asker is the node that gets the answer, if the message came from there or was
// passed on by another.
func (e Header) Asker(from troupe.ID) troupe.ID {
	if e.Kind == Relayed {
		return e.Node
	}
	return from
}

// Append encodes the header at the end of dst.
func (e Header) Append(dst []byte) []byte {
	dst = append(dst, e.Kind, e.Hops, e.Flags)
	dst = binary.BigEndian.AppendUint32(dst, uint32(e.Shard))
	dst = binary.BigEndian.AppendUint64(dst, e.Epoch.Term)
	dst = binary.BigEndian.AppendUint64(dst, e.Epoch.N)
	dst = binary.BigEndian.AppendUint64(dst, e.Correlation)
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Remaining.Microseconds()))
	if e.Flags&FlagKept != 0 {
		dst = binary.BigEndian.AppendUint64(dst, e.Number)
		dst = binary.BigEndian.AppendUint64(dst, e.After)
	}
	dst = fields.AppendBytes(dst, e.ID)
	if e.named() {
		dst = appendNode(dst, e.Node)
	}
	if e.Flags&FlagCarried != 0 {
		dst = appendNode(dst, e.Sender)
	}
	return dst
}

func appendNode(dst []byte, n troupe.ID) []byte {
	dst = fields.AppendBytes(dst, n.Host)
	dst = binary.BigEndian.AppendUint16(dst, uint16(n.Port))
	return binary.BigEndian.AppendUint64(dst, uint64(n.UID))
}

// SetAddress fills in what depends on the home: frame begins with an envelope.
func SetAddress(frame []byte, epoch protocol.Epoch, correlation uint64) {
	binary.BigEndian.PutUint64(frame[atTerm:], epoch.Term)
	binary.BigEndian.PutUint64(frame[atN:], epoch.N)
	binary.BigEndian.PutUint64(frame[atCorrelation:], correlation)
}

// SetNumber fills in the same of a message that is kept.
func SetNumber(frame []byte, n, after uint64) {
	binary.BigEndian.PutUint64(frame[atNumber:], n)
	binary.BigEndian.PutUint64(frame[atAfter:], after)
}

// Parse splits a frame into its envelope and the message behind it, which
// shares the frame's memory.
func Parse(frame []byte) (e Header, message []byte, err error) {
	if len(frame) < FixedSize {
		return Header{}, nil, fmt.Errorf("%d bytes, at least %d expected: %w", len(frame), FixedSize, ErrEnvelope)
	}
	e = Header{
		Kind: frame[0], Hops: frame[atHops], Flags: frame[AtFlags],
		Shard:       int32(binary.BigEndian.Uint32(frame[atShard:])),
		Epoch:       protocol.Epoch{Term: binary.BigEndian.Uint64(frame[atTerm:]), N: binary.BigEndian.Uint64(frame[atN:])},
		Correlation: binary.BigEndian.Uint64(frame[atCorrelation:]),
	}
	micros := binary.BigEndian.Uint64(frame[AtRemaining:])
	e.Remaining = time.Duration(min(micros, uint64(maxRemaining/time.Microsecond))) * time.Microsecond
	rest := frame[FixedSize:]
	if e.Flags&FlagKept != 0 {
		if len(rest) < KeptSize {
			return Header{}, nil, fmt.Errorf("its number is cut short: %w", ErrEnvelope)
		}
		e.Number, e.After = binary.BigEndian.Uint64(frame[atNumber:]), binary.BigEndian.Uint64(frame[atAfter:])
		rest = rest[KeptSize:]
	}
	r := fields.Reader{Data: rest}
	e.ID = string(r.Bytes())
	if e.named() {
		e.Node = readNode(&r)
	}
	if e.Flags&FlagCarried != 0 {
		e.Sender = readNode(&r)
	}
	if r.Err != nil || !e.possible() {
		return Header{}, nil, fmt.Errorf("cut short, or what no node sends: %w", ErrEnvelope)
	}
	return e, r.Data, nil
}

// possible reports whether the flags and numbers go together.
func (e Header) possible() bool {
	if e.Flags&FlagKept == 0 {
		return e.Flags == 0
	}
	return e.Number > e.After && (e.Flags&FlagCarried == 0 || e.After == 0)
}

func readNode(r *fields.Reader) troupe.ID {
	return troupe.ID{Address: member.Address{Host: string(r.Bytes()), Port: int(r.Fixed(2))}, UID: int64(r.Fixed(8))}
}

// An ask that waits longer is as good as one that waits for ever.
const maxRemaining = 365 * 24 * time.Hour
