package ring

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A Note is what a node writes on its seat for the others to read.
type Metadata struct {
	Node    member.ID
	Agree   string   // its Settings.Agree
	Weight  float64  // its Settings.Weight
	Groups  []string // its Settings.Groups
	Leaving bool     // it gives away what it has, and gets nothing more

	Version   string // of its program
	Impatient bool   // it has seen several versions for longer than a roll-out may take: they count for nobody
}

// ErrNote: the bytes are no note of this version. Such a seat is left out of the
// assignment.
const ErrMetadata = protocol.Error("shard ring: not a note of this version")

const noteVersion = 1

// Append adds the form in which a note is stored to dst: a version, then the
// fields, lengths and numbers as uvarints, the weight as eight bytes.
func (n Metadata) Append(dst []byte) []byte {
	dst = append(dst, noteVersion)
	dst = fields.AppendBytes(dst, n.Node.Host)
	dst = binary.AppendUvarint(dst, uint64(n.Node.Port))
	dst = binary.AppendUvarint(dst, uint64(n.Node.UID))
	dst = fields.AppendBytes(dst, n.Agree)
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(n.Weight))
	dst = binary.AppendUvarint(dst, uint64(len(n.Groups)))
	for _, g := range n.Groups {
		dst = fields.AppendBytes(dst, g)
	}
	dst = fields.AppendBytes(dst, n.Version)
	return fields.AppendBool(fields.AppendBool(dst, n.Leaving), n.Impatient)
}

// ParseNote reads what [Note.Append] writes, and nothing else.
func ParseMetadata(data []byte) (Metadata, error) {
	r := fields.Reader{Data: data, Shortest: true}
	version := r.Fixed(1)
	n := Metadata{Node: member.ID{Address: member.Address{Host: string(r.Bytes())}}}
	port := r.Uint()
	n.Node.Port, n.Node.UID = int(port&math.MaxUint16), int64(r.Uint())
	n.Agree = string(r.Bytes())
	n.Weight = math.Float64frombits(r.Fixed(8))
	for range r.Count(1) {
		n.Groups = append(n.Groups, string(r.Bytes()))
	}
	n.Version = string(r.Bytes())
	n.Leaving, n.Impatient = r.Bool(), r.Bool()
	if r.Err != nil || version != noteVersion || port > math.MaxUint16 || len(r.Data) > 0 {
		return Metadata{}, fmt.Errorf("%w: %.16x", ErrMetadata, data)
	}
	return n, nil
}

func (n Metadata) runner() placement.Runner {
	return placement.Runner{Address: n.Node.Address, Weight: n.Weight, Groups: n.Groups, Version: n.Version}
}
