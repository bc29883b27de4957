package stream

import (
	"crypto/sha256"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/wire"
)

// These names are stored.
const (
	TypePrefix    = "stream."
	ControlMethod = "control"
)

// The limits of a stream. A chunk counts as its encoding and chunkCost.
const (
	MaxBytes  = 64 << 20
	MaxChunk  = 256 << 10
	chunkCost = 8
	dropBytes = 1 << 20 // what a drop frees at least, if it can

	// IndexBits are the low bits of a cursor, which count within an event. The others are its sequence number.
	IndexBits = 12
	maxChunks = 1 << IndexBits // of an event
	// MaxResets keeps a Control within the limits of a message and of a cursor.
	MaxResets = 1000
)

// The errors of an append.
const (
	ErrFull     = actor.Error("entity: the stream is full")
	ErrNotOpen  = actor.Error("entity: the stream has not heard of the attempt yet")
	ErrReplaced = actor.Error("entity: the attempt can no longer write to the stream")
)

var errFull = fmt.Errorf("%w: the limit is %d MiB", ErrFull, MaxBytes>>20)

// ID returns the ID of an owner's stream.
func ID(ownerType, ownerID string) string {
	sum := sha256.Sum256([]byte(ownerType + "/" + ownerID))
	return fmt.Sprintf("%x", sum[:20])
}

// A Control is a message of the owner, and an event. Unless it has a Token, it stops all writers.
type Control struct {
	Token  int64    `cbor:"1,keyasint,omitempty"` // makes an attempt the writer of Step; it rises
	Step   string   `cbor:"2,keyasint,omitempty"`
	Resets []string `cbor:"3,keyasint,omitempty"` // steps whose chunks so far are void
	End    bool     `cbor:"4,keyasint,omitempty"` // until another Control follows
	Expire bool     `cbor:"5,keyasint,omitempty"` // the owner is gone, so the stream must delete itself later
	Delete bool     `cbor:"6,keyasint,omitempty"`
}

// Encode returns c as the argument of ControlMethod.
func (c Control) Encode() []byte {
	data, _ := wire.CBOR.Append(nil, c) // it has only numbers and validated text
	return data
}

// A Batch is a call of a writer, and an event. Without chunks, it says that the writer is done.
type Batch struct {
	Step   string   `cbor:"1,keyasint"`
	Token  int64    `cbor:"2,keyasint"`
	Number int      `cbor:"3,keyasint"` // from 1 for each token
	Chunks [][]byte `cbor:"4,keyasint,omitempty"`
}

func (b *Batch) size() (bytes int) {
	for _, c := range b.Chunks {
		bytes += chunkCost + len(c)
	}
	return bytes
}

// A State is that of a stream's entity. It has no chunks.
type State struct {
	statecheck.Exempt `cbor:"-" json:"-"`

	Head    Head             `cbor:"1,keyasint"`
	Token   int64            `cbor:"2,keyasint"` // the latest
	Bytes   int              `cbor:"3,keyasint"`
	Writers map[string]Batch `cbor:"4,keyasint,omitempty"` // the last batch of each, by step

	// Dropped is the sequence number of the last event that this incarnation has dropped, or 0. Its deletion may
	// not be committed yet. It is not stored.
	Dropped int64 `cbor:"-" json:"-"`
}

// A Head is what readers watch.
type Head struct {
	Events int64 `cbor:"1,keyasint"`
	Ended  bool  `cbor:"2,keyasint"`
}

// Apply folds a Control or a Batch into the state.
func (s *State) Apply(event any) {
	s.Head.Events++
	switch e := event.(type) {
	case Control:
		s.Head.Ended = e.End
		if e.Token == 0 || s.Writers == nil {
			s.Writers = map[string]Batch{}
		}
		if e.Token != 0 {
			s.Token, s.Writers[e.Step] = e.Token, Batch{Token: e.Token}
		}
	case Batch:
		s.Bytes += e.size()
		s.Writers[e.Step] = Batch{Token: e.Token, Number: e.Number}
		if len(e.Chunks) == 0 {
			delete(s.Writers, e.Step)
		}
	}
}

// Admit reports whether a batch is to be stored. A repeat is not, and is no error.
func (s *State) Admit(b *Batch) (bool, error) {
	last := s.Writers[b.Step]
	switch {
	case b.Token > s.Token:
		return false, ErrNotOpen
	case b.Token != last.Token && len(b.Chunks) == 0:
		return false, nil
	case b.Token != last.Token:
		return false, ErrReplaced
	case b.Number <= last.Number:
		return false, nil
	case b.Number > last.Number+1: // the database was restored
		return false, ErrReplaced
	case s.Bytes+b.size() > MaxBytes:
		return false, errFull
	}
	return true, nil
}

// A Drop is the oldest events of a stream.
type Drop struct {
	Through int64 // a sequence number
	Bytes   int
}

// PlanDrop returns the events that make room for a batch that would get [ErrFull]. It keeps all from the first
// chunk of the batch's attempt on, and returns ErrFull if that leaves too little. seq is the entity's sequence
// number, and oldest yields its stored events.
func (s *State) PlanDrop(b *Batch, seq int64, oldest func(yield func(seq int64, event any) bool) error) (d Drop, _ error) {
	origin, needed := seq-s.Head.Events, s.Bytes+b.size()-MaxBytes
	err := oldest(func(seq int64, event any) bool {
		chunks, _ := event.(Batch)
		if seq <= origin || len(chunks.Chunks) == 0 {
			return true
		}
		if chunks.Token == b.Token {
			return false
		}
		d = Drop{seq, d.Bytes + chunks.size()}
		return d.Bytes < max(needed, dropBytes)
	})
	if err == nil && d.Bytes < needed {
		err = errFull
	}
	return d, err
}
