package replicator

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// A group is the table of the built-in types, whose name is empty, or of one application type.
// Nodes compare only the groups that both have.
type group struct {
	*table
	name   string
	cursor uint64 // of the sweep
}

func groupName(t *lattice.Type) string {
	if t.Funcs == nil {
		return ""
	}
	return t.Name
}

// data is this node's copy of all keys.
type data struct {
	peers   *peers
	out     *Output
	types   types
	groups  []*group
	bytes   int64
	scratch []byte
}

func (d *data) group(name string) *group {
	if i := slices.IndexFunc(d.groups, func(g *group) bool { return g.name == name }); i >= 0 {
		return d.groups[i]
	}
	return nil
}

// expired reports whether e is to be dropped. A tombstone stays while a replica may have missed it.
func (d *data) expired(e *Entry) bool {
	if e.State == nil {
		return e.Expires <= d.peers.horizon
	}
	return e.Expires <= d.peers.now.UnixMilli()
}

// find returns the entry with the key and type of like, or nil.
func (d *data) find(like *Entry) (found *Entry) {
	d.group(groupName(like.Type)).each(like.hash, like.hash, func(e *Entry) bool {
		if e.Type == like.Type && e.Key == like.Key {
			found = e
		}
		return found == nil
	})
	if found != nil && d.expired(found) {
		d.remove(found)
		return nil
	}
	return found
}

// conflict returns the name of the key's type if that is not the type of like. If nodes created a
// key with different types, all entries are kept, and the oldest decides.
func (d *data) conflict(like *Entry) string {
	var first *Entry
	for _, g := range d.groups {
		g.each(like.hash, like.hash, func(e *Entry) bool {
			if e.Key == like.Key && !d.expired(e) &&
				(first == nil || cmp.Or(cmp.Compare(e.Created, first.Created), cmp.Compare(e.Type.Name, first.Type.Name)) < 0) {
				first = e
			}
			return true
		})
	}
	if first == nil || first.Type == like.Type {
		return ""
	}
	return first.Type.Name
}

func wrongType(holds string, opened *lattice.Type) error {
	return fmt.Errorf("%w: it holds %s and was opened as %s", ErrType, holds, opened.Name)
}

func (d *data) remove(e *Entry) {
	d.group(groupName(e.Type)).replace(e.hash, e, nil)
	d.bytes -= int64(e.Size)
	d.out.Changed = append(d.out.Changed, e.Key)
}

// merge merges e into the local copy. A positive limit refuses to grow the entry beyond that size.
func (d *data) merge(e Entry, limit int) (err error) {
	defer recoverTo(&err)
	if d.expired(&e) {
		return nil
	}
	e.marks = d.peers.review(e.marks)
	old := d.find(&e)
	if old != nil {
		ours := *old
		ours.marks = d.peers.review(ours.marks)
		e = ours.merge(e, d.peers.horizon)
	}
	d.seal(old, &e)
	if limit > 0 && int(e.Size) > limit && (old == nil || e.Size > old.Size) {
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, e.Size, limit)
	}
	d.replace(old, &e)
	return nil
}

// recoverTo turns a panic in the methods of an application's type into an error.
func recoverTo(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("a method of the replicated type panicked: %v", p)
	}
}

// seal sets the digest and the size of e, which replaces old. old may be nil.
func (d *data) seal(old, e *Entry) {
	if old == nil {
		old = new(Entry)
	}
	e.summary = old.summary.After(old.State, e.State)
	d.scratch = e.appendHeader(d.scratch[:0], e.body())
	e.Size = int32(min(len(d.scratch)+e.summary.Size, 1<<31-1))
	e.digest = lattice.Hash(binary.BigEndian.AppendUint64(d.scratch, e.summary.Digest))
}

func (d *data) replace(old, sealed *Entry) {
	if old != nil {
		if old.digest == sealed.digest && old.Loaded == sealed.Loaded {
			return
		}
		d.bytes -= int64(old.Size)
	}
	d.bytes += int64(sealed.Size)
	d.group(groupName(sealed.Type)).replace(sealed.hash, old, sealed)
	d.out.Changed = append(d.out.Changed, sealed.Key)
}

// receive merges a peer's record. gap reports a delta that needs changes which are missing here.
func (d *data) receive(record []byte) (e Entry, gap bool, err error) {
	defer recoverTo(&err)
	e, delta, err := d.types.decode(record)
	if err == nil {
		gap, err = d.apply(e, delta)
	}
	return e, gap, err
}

// apply is receive for a decoded record.
func (d *data) apply(e Entry, delta *lattice.Delta) (gap bool, err error) {
	defer recoverTo(&err)
	if delta != nil {
		old := d.find(&e)
		if old == nil || old.State == nil || old.Created != e.Created || !old.marks.equal(e.marks) || !delta.Follows(old.State) {
			return true, nil
		}
		e.State = delta.Apply(old.State)
	}
	return false, d.merge(e, 0)
}
