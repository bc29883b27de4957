package replicator

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// Never is the expiry of a key without a TTL.
const Never = math.MaxInt64

// An Entry is one key's value and metadata. Times are Unix milliseconds.
type Entry struct {
	Key     string
	Type    *lattice.Type
	State   lattice.State // nil in a tombstone
	Created int64
	Expires int64
	marks   marks

	hash    uint64          // of the key
	summary lattice.Summary // of the state
	digest  uint64          // equal entries have equal digests
	Size    int32           // of the encoding
	Durable bool
	Loaded  bool // this node has merged the stored copy; not replicated
}

// merge combines two copies of a key. Marks that are obsolete at horizon are dropped.
func (e Entry) merge(o Entry, horizon int64) Entry {
	if e.Created >= o.Expires { // the key was created again after it expired
		return e
	}
	if o.Created >= e.Expires {
		return o
	}
	e.Created, e.Durable, e.Loaded = min(e.Created, o.Created), e.Durable || o.Durable, e.Loaded || o.Loaded
	switch {
	case e.State != nil && o.State != nil:
		e.Expires, e.marks = max(e.Expires, o.Expires), e.marks.merge(o.marks, horizon)
		e.State = e.marks.clean(e.State).Merge(e.marks.clean(o.State))
	case e.State != nil:
		e.State, e.marks, e.Expires = nil, nil, o.Expires
	case o.State == nil:
		e.Expires = max(e.Expires, o.Expires)
	}
	return e
}

// prune transfers a remnant to the writer and marks it as pruned.
func (e Entry) prune(r lattice.Remnant, into *lattice.Writer, obsoleteAt int64) Entry {
	e.State, e.marks = r.Prune(e.State, into), e.marks.with(r, mark{obsoleteAt: obsoleteAt})
	return e
}

// A mark is the progress of pruning one remnant from one key. The owner announces it, and prunes
// once every replica has added itself to seen: marks travel with the state, so the owner then has
// all that the removed node wrote.
type mark struct {
	owner      member.ID
	seen       []lattice.Node // sorted
	obsoleteAt int64          // nonzero once pruned
}

func (m mark) pruned() bool { return m.obsoleteAt != 0 }

func (m mark) merge(o mark) mark {
	switch {
	case m.pruned() || o.pruned():
		return mark{obsoleteAt: max(m.obsoleteAt, o.obsoleteAt)}
	case m.owner == o.owner:
		m.seen = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.seen, o.seen))))
	case m.owner.Address.Compare(o.owner.Address) > 0:
		return o
	}
	return m
}

func (m mark) seenBy(id member.ID) mark {
	if id == m.owner {
		return m
	}
	return m.merge(mark{owner: m.owner, seen: []lattice.Node{lattice.NodeOf(id)}})
}

// marks are immutable.
type marks map[lattice.Remnant]mark

func (ms marks) with(r lattice.Remnant, m mark) marks {
	out := make(marks, len(ms)+1)
	maps.Copy(out, ms)
	out[r] = m
	return out
}

func (ms marks) rewrite(f func(lattice.Remnant, mark) (mark, bool)) (out marks) {
	for r, m := range ms { // any order: builds a map
		if m, keep := f(r, m); keep {
			if out == nil {
				out = marks{}
			}
			out[r] = m
		}
	}
	return out
}

func (ms marks) merge(others marks, horizon int64) marks {
	for r, o := range others { // any order: builds a map
		if m, ok := ms[r]; ok {
			o = m.merge(o)
		}
		ms = ms.with(r, o)
	}
	return ms.rewrite(func(_ lattice.Remnant, m mark) (mark, bool) { return m, !m.pruned() || m.obsoleteAt > horizon })
}

func (ms marks) equal(others marks) bool {
	return maps.EqualFunc(ms, others, func(a, b mark) bool {
		return a.owner == b.owner && a.obsoleteAt == b.obsoleteAt && slices.Equal(a.seen, b.seen)
	})
}

func (ms marks) clean(s lattice.State) lattice.State {
	for r, m := range ms { // any order: the removals are independent
		if m.pruned() {
			s = r.Forget(s)
		}
	}
	return s
}

func (ms marks) append(b []byte) []byte {
	if b = binary.AppendUvarint(b, uint64(len(ms))); len(ms) == 0 {
		return b
	}
	for _, r := range sorting.Keys(ms) {
		m := ms[r]
		b = binary.AppendVarint(binary.BigEndian.AppendUint64(b, uint64(r)), m.obsoleteAt)
		b = appendHashes(lattice.AppendID(b, m.owner), m.seen)
	}
	return b
}

func readMarks(r *lattice.Reader) (ms marks) {
	for range r.Count(13) {
		if ms == nil {
			ms = marks{}
		}
		remnant := lattice.Remnant(r.Fixed(8))
		ms[remnant] = mark{obsoleteAt: r.Int(), owner: r.ID(), seen: readHashes[lattice.Node](r)}
	}
	return ms
}
