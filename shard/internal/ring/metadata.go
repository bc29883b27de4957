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

// Metadata is what a node publishes in its lease, for the other nodes to read.
type Metadata struct {
	Node    member.ID
	Agree   string   // its Settings.Agree
	Weight  float64  // its Settings.Weight
	Groups  []string // its Settings.Groups
	Leaving bool     // it is leaving or drained, so it hands off its shards and takes none

	Version   string // that of its application
	Impatient bool   // it has seen several versions for longer than RollOut, so all nodes ignore versions
}

// ErrMetadata means that the bytes are not metadata of this format. Such a lease gets no shards.
const ErrMetadata = protocol.Error("shard ring: not a note of this version")

const metadataFormat = 1

// Append adds the stored form to dst. That is the format's number, and then the fields. Lengths and
// integers are uvarints, and the weight takes eight bytes.
func (m Metadata) Append(dst []byte) []byte {
	dst = append(dst, metadataFormat)
	dst = fields.AppendBytes(dst, m.Node.Host)
	dst = binary.AppendUvarint(dst, uint64(m.Node.Port))
	dst = binary.AppendUvarint(dst, uint64(m.Node.UID))
	dst = fields.AppendBytes(dst, m.Agree)
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(m.Weight))
	dst = binary.AppendUvarint(dst, uint64(len(m.Groups)))
	for _, g := range m.Groups {
		dst = fields.AppendBytes(dst, g)
	}
	dst = fields.AppendBytes(dst, m.Version)
	return fields.AppendBool(fields.AppendBool(dst, m.Leaving), m.Impatient)
}

// ParseMetadata decodes what [Metadata.Append] has written, and refuses any other bytes.
func ParseMetadata(data []byte) (Metadata, error) {
	r := fields.Reader{Data: data, Shortest: true}
	format := r.Fixed(1)
	m := Metadata{Node: member.ID{Address: member.Address{Host: string(r.Bytes())}}}
	port := r.Uint()
	m.Node.Port, m.Node.UID = int(port&math.MaxUint16), int64(r.Uint())
	m.Agree = string(r.Bytes())
	m.Weight = math.Float64frombits(r.Fixed(8))
	for range r.Count(1) {
		m.Groups = append(m.Groups, string(r.Bytes()))
	}
	m.Version = string(r.Bytes())
	m.Leaving, m.Impatient = r.Bool(), r.Bool()
	if r.Err != nil || format != metadataFormat || port > math.MaxUint16 || len(r.Data) > 0 {
		return Metadata{}, fmt.Errorf("%w: %.16x", ErrMetadata, data)
	}
	return m, nil
}

func (m Metadata) runner() placement.Runner {
	return placement.Runner{Address: m.Node.Address, Weight: m.Weight, Groups: m.Groups, Version: m.Version}
}
