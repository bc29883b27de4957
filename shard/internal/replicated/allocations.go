// Package replicated keeps a type's shard allocations and remembered entities in replicated data.
package replicated

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/store/driver"
)

// Only built-in types are used, so that nodes without the entity type hold copies too.
type (
	// A cell is a stamp followed by a payload. The highest stamp wins.
	cell  = crdt.LWWRegister[string]
	cells = crdt.ORMap[string, cell]
	stamp [3]uint64
)

const stampSize = 24

// newCell relies on a register keeping the greatest value among writes of one node and timestamp.
func newCell(s stamp, payload []byte) cell {
	var b []byte
	for _, n := range s {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return cell{}.SetAt(new(crdt.Writer), string(append(b, payload...)), 0)
}

func readCell(c cell) (s stamp, payload []byte) {
	b := []byte(c.Value())
	if len(b) < stampSize {
		return s, nil
	}
	for i := range s {
		s[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return s, b[stampSize:]
}

func readField(m cells, name string) (stamp, []byte) {
	c, _ := m.Get(name)
	return readCell(c)
}

func encodeUIDs(uids ...int64) (b []byte) {
	for _, uid := range uids {
		b = binary.BigEndian.AppendUint64(b, uint64(uid))
	}
	return b
}

func decodeUIDs(b []byte) (uids []int64) {
	for ; len(b) >= 8; b = b[8:] {
		uids = append(uids, int64(binary.BigEndian.Uint64(b)))
	}
	return uids
}

// Fields of the allocations.
const (
	termField       = "term"
	successionField = "succession"
	hostPrefix      = "#"
)

// recorderField marks a node that records its allocations when it coordinates.
func recorderField(uid int64) string { return "@" + strconv.FormatInt(uid, 36) }

// Allocations is the record of which node hosts each shard.
type Allocations interface {
	// Record stores a batch. The interface keeps importers from compiling the generic types behind it.
	Record(context.Context, coordinator.Record) (coordinator.Recorded, error)
}

// ownKey allows the reserved names of this package.
var ownKey = allowReserved[replica.Option]()

func allowReserved[O ~func(S), S interface{ AllowReserved() }]() O { return S.AllowReserved }

type allocations struct{ key *replica.Key[cells] }

// Open registers this node as one that records allocations. Nodes share data only if they have the
// same data center, type name and layout.
func Open(n *troupe.Node, typeName, layout string) (Allocations, *State, error) {
	prefix := driver.Key(fmt.Sprintf("troupe.shard/%q/%q/%s/", typeName, n.View().DataCenter, layout), replica.MaxKey/2)
	key, err := replica.Open[cells](n, prefix+"allocations", ownKey)
	if err != nil {
		return nil, nil, err
	}
	err = key.Update(context.Background(), replica.Local, func(w *crdt.Writer, m cells) cells {
		return m.Update(w, recorderField(n.ID().UID), cell{}.Merge)
	})
	return &allocations{key}, &State{n, prefix}, err
}

// Record writes to a majority and then reads from one.
func (a *allocations) Record(ctx context.Context, r coordinator.Record) (out coordinator.Recorded, err error) {
	if err := a.key.Update(ctx, replica.Majority, func(w *crdt.Writer, m cells) cells { return withRecord(w, m, r) }); err != nil {
		return out, err
	}
	m, err := a.key.Get(ctx, replica.Majority)
	if err != nil {
		return out, err
	}
	highest, _ := readField(m, termField)
	out = coordinator.Recorded{OK: true, Term: highest[0], Coordinator: int64(highest[1]), Hosts: map[string]int64{}}
	for name, c := range m.All() {
		s, payload := readCell(c)
		uids := decodeUIDs(payload)
		if shard, ok := strings.CutPrefix(name, hostPrefix); ok && len(uids) == 1 {
			out.Hosts[shard], out.HostsTerm = uids[0], max(out.HostsTerm, s[0])
		}
		if name == successionField && !slices.ContainsFunc(uids, func(uid int64) bool { return !m.Contains(recorderField(uid)) }) {
			out.Succession = uids
		}
	}
	return out, nil
}

func withRecord(w *crdt.Writer, m cells, r coordinator.Record) cells {
	s := stamp{r.Term, uint64(r.Coordinator), r.Seq}
	m = m.Update(w, termField, newCell(s, nil).Merge)
	for _, h := range r.Homes {
		m = m.Update(w, hostPrefix+h.Shard, newCell(s, encodeUIDs(h.Node.UID)).Merge)
	}
	before, previous := readField(m, successionField)
	if r.Succession == nil || slices.Compare(s[:], before[:]) < 0 {
		return m
	}
	for _, uid := range decodeUIDs(previous) {
		if !slices.Contains(r.Succession, uid) {
			m = m.Remove(w, recorderField(uid))
		}
	}
	return m.Update(w, successionField, newCell(s, encodeUIDs(r.Succession...)).Merge)
}
