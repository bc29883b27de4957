package replicator

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Levels other than a positive number of nodes.
const (
	Majority = -1
	All      = -2
)

// WaitKind is the kind of the waits of requests.
const WaitKind member.WaitKind = "replication"

// A request is a read or write that waits for other replicas. A read that finds stale replicas
// continues as a write to them, so that a later read cannot return less.
type request struct {
	like    *Entry
	level   int
	read    bool // what the caller asked for
	writing bool
	since   time.Time
	written uint64               // the digest of the copy whose delta was sent, if one was
	digests map[member.ID]uint64 // of the replicas that have acknowledged
	excused map[member.ID]bool   // members that have answered that they hold no replica
}

// quorums runs the requests of this node. On the wire, a request's ID is doubled, plus 1 while it
// writes.
type quorums struct {
	peers   *peers
	data    *data
	last    uint64
	pending map[uint64]*request
}

func (r *request) wireID(id uint64) uint64 {
	if r.writing {
		return 2*id + 1
	}
	return 2 * id
}

func (r *request) acked(p *peer) bool {
	_, ok := r.digests[p.ID]
	return ok
}

func (q *quorums) add(like *Entry, level int, read bool) (id uint64, r *request) {
	q.last++
	r = &request{
		like: like, level: level, read: read, writing: !read, since: q.peers.now,
		digests: map[member.ID]uint64{}, excused: map[member.ID]bool{},
	}
	q.pending[q.last] = r
	return q.last, r
}

func (q *quorums) start(like *Entry, level int, read bool) uint64 {
	id, r := q.add(like, level, read)
	q.ask(id, r, q.peers.list)
	q.check(id, r)
	return id
}

// startDelta starts the write of a copy by sending the record of its latest change. Only this first
// message holds a delta: every repetition sends the whole value.
func (q *quorums) startDelta(written *Entry, record []byte, level int) uint64 {
	id, r := q.add(probe(written.Key, written.Type), level, false)
	r.written = written.digest
	for _, p := range q.peers.list {
		if p.contactable() {
			q.peers.send(p.ID, message{kind: kindWrite, id: r.wireID(id), digest: r.written, records: [][]byte{record}})
		}
	}
	q.check(id, r)
	return id
}

// deltaReplied handles a peer's answer to a delta. Applying a delta does not prove that the peer has
// all that this node had merged before. The answer therefore counts only if the peer's digest is that
// of the written copy, or of the current copy, which includes it. Otherwise the peer gets the whole value.
func (q *quorums) deltaReplied(from *peer, m message) {
	id := m.id / 2
	r, applied := q.pending[id], len(m.records) == 0
	switch {
	case r == nil && !applied:
		q.sendWhole(from, m.records[0])
	case r == nil:
	case applied && q.includesWritten(r, m.digest):
		q.replied(from.ID, m)
	default:
		q.ask(id, r, []*peer{from})
	}
}

func (q *quorums) includesWritten(r *request, digest uint64) bool {
	current := q.data.find(r.like)
	return digest == r.written || current != nil && digest == current.digest
}

// sendWhole updates a peer that could not apply the delta of a write which has ended without it.
// Otherwise that peer could apply none of the following deltas until its next pull.
func (q *quorums) sendWhole(to *peer, header []byte) {
	like, _, err := q.data.types.decode(header)
	if err != nil {
		q.peers.out.drop(DropInvalid, like.Key, err)
		return
	}
	if e := q.data.find(&like); e != nil && q.peers.fits(e) {
		q.peers.send(to.ID, message{kind: kindRecords, records: [][]byte{e.record()}})
	}
}

func (q *quorums) ask(id uint64, r *request, to []*peer) {
	m := message{kind: kindRead, id: r.wireID(id)}
	e := q.data.find(r.like)
	if e != nil {
		m.digest = e.digest
	}
	if r.writing && e != nil {
		m.kind = kindWrite
	} else {
		e = r.like
	}
	for _, p := range to {
		if p.contactable() && !r.acked(p) {
			if m.records == nil {
				m.records = [][]byte{e.record()}
			}
			q.peers.send(p.ID, m)
		}
	}
}

func (q *quorums) each(f func(id uint64, r *request)) {
	for _, id := range sorting.Keys(q.pending) {
		r := q.pending[id]
		f(id, r)
		q.check(id, r)
	}
}

// replied counts a reply whose records have been merged.
func (q *quorums) replied(from member.ID, m message) {
	id := m.id / 2
	r := q.pending[id]
	if r == nil || r.wireID(id) != m.id {
		return
	}
	switch m.kind {
	case kindOtherType:
		q.finish(id, wrongType(m.name, r.like.Type))
		return
	case kindNoType:
		r.excused[from] = true
	default:
		r.digests[from] = m.digest
	}
	q.check(id, r)
}

func (q *quorums) check(id uint64, r *request) {
	if !q.reached(r) {
		return
	}
	if e := q.data.find(r.like); !r.writing && e != nil {
		r.writing = true
		answered := len(r.digests)
		maps.DeleteFunc(r.digests, func(_ member.ID, digest uint64) bool { return digest != e.digest })
		if len(r.digests) < answered {
			q.ask(id, r, q.peers.list)
			q.check(id, r)
			return
		}
	}
	q.finish(id, nil)
}

func (q *quorums) finish(id uint64, err error) {
	delete(q.pending, id)
	q.peers.out.Done = append(q.peers.out.Done, Result{id, err})
}

// reached reports whether enough replicas have answered.
//
// A majority must hold both with and without the joining members, which the other side of a
// partition may not know. Members without a replica count against it, because they may start one;
// it is enough, though, if every replica has answered.
func (q *quorums) reached(r *request) bool {
	ps := q.peers
	if ps.self.Status == 0 || ps.self.Status == member.Down {
		return false
	}
	var lead, leadJoined, acks int // a lead is acknowledgements minus missing ones
	vote := func(s member.Status, v int) {
		lead, acks = lead+v, acks+max(v, 0)
		if s != member.Joining && s != member.WeaklyUp {
			leadJoined += v
		}
	}
	vote(ps.self.Status, 1)
	everyReplica, current := true, true
	for _, p := range ps.list {
		if r.acked(p) {
			vote(p.Status, 1)
			continue
		}
		vote(p.Status, -1)
		if !r.excused[p.ID] && !p.departing() {
			everyReplica = false
			current = current && (p.synced == ps.epoch || !p.reachable || p.silent)
		}
	}
	switch r.level {
	case All:
		return everyReplica
	case Majority:
		// After membership changes, an earlier majority may be a minority. Until this node has pulled
		// from a peer, reads therefore wait for that peer too.
		return everyReplica || lead > 0 && leadJoined > 0 && (r.writing || current || ps.now.Sub(r.since) >= replyTimeout)
	}
	return acks >= r.level
}

func (q *quorums) describe(r *request) member.Wait {
	verb, need := "write", fmt.Sprint(r.level)
	if r.read {
		verb = "read"
	}
	switch r.level {
	case All:
		need = "all"
	case Majority:
		need = "a majority"
	}
	w := member.Wait{What: WaitKind, Since: r.since}
	w.Why = fmt.Sprintf("the %s of key %q has reached %d of %d members and needs %s", verb, r.like.Key, len(r.digests)+1, len(q.peers.list)+1, need)
	if s := q.peers.self.Status; s == 0 || s == member.Down {
		w.Why = fmt.Sprintf("the %s of key %q waits for this node to be a member", verb, r.like.Key)
	}
	for _, p := range q.peers.list {
		why := "has not answered"
		switch {
		case r.acked(p):
			continue
		case r.excused[p.ID]:
			why = "has not opened a key of this type"
		case !p.contactable():
			why = "is unreachable"
		}
		w.On = append(w.On, member.Blocker{Node: p.ID, Why: why})
	}
	return w
}

// answerRequest serves a peer's read or write.
func answerRequest(d *data, m message) (reply message, err error) {
	reply = message{kind: kindAck, id: m.id}
	theirs, delta, err := d.types.decode(m.records[0])
	gap := false
	switch {
	case errors.Is(err, errUnknownType):
		reply.kind = kindNoType
	case err != nil:
		return reply, err
	case m.kind == kindWrite:
		if gap, err = d.apply(theirs, delta); err != nil {
			return reply, err
		}
	case delta != nil:
		return reply, errors.New("a read holds a delta")
	}
	if reply.name = d.conflict(&theirs); reply.name != "" {
		reply.kind = kindOtherType
	}
	if reply.kind != kindAck {
		return reply, nil
	}
	e := d.find(&theirs)
	if e != nil {
		reply.digest = e.digest
	}
	if delta != nil {
		reply.kind = kindDeltaAck
	}
	switch {
	case gap:
		reply.records = [][]byte{theirs.appendHeader(nil, bodyNone)}
	case e != nil && e.digest != m.digest && (m.kind == kindRead || e.State == nil):
		reply.records = [][]byte{e.record()}
	}
	return reply, nil
}
