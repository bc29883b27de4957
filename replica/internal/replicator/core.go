// Package replicator is the state machine of replicated data on one node: delta gossip,
// anti-entropy, quorum requests, expiry and pruning. It does no I/O. The caller sets the time with
// Advance, calls one other method, and carries out the result of Take.
package replicator

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// Limits and intervals.
const (
	MaxValue    = 1_000_000
	StableAfter = time.Minute // without a membership change, before pruning
	Retention   = time.Hour   // of tombstones and pruning marks

	deltaInterval = 20 * time.Millisecond
	roundInterval = 500 * time.Millisecond
	replyTimeout  = 2 * time.Second
	pausedAfter   = 10 * time.Second

	deltaRounds  = 5
	maxDeltaOps  = 50
	maxDeltaKeys = 1 << 14
	smallEntry   = 256 // bytes up to which the state is sent instead of a delta
	MaxWaits     = 20
)

// Errors that package replica documents.
var (
	ErrType     = errors.New("replica: wrong type for the key")
	ErrDeleted  = errors.New("replica: the key is deleted")
	ErrTooLarge = errors.New("replica: the value is too large")
)

// Reasons for drops.
const (
	DropInvalid   = "invalid"
	DropNotMember = "not_member"
	DropTooLarge  = "too_large"
	DropBacklog   = "delta_backlog"
)

// Output is what the caller must do.
type Output struct {
	Send    []Packet
	Changed []string // keys
	Done    []Result
	Drops   []Drop
}

// A Packet is sent best effort. Bulk packets should not delay the others.
type Packet struct {
	To   member.ID
	Data []byte
	Bulk bool
}

// A Result ends a request.
type Result struct {
	ID  uint64
	Err error
}

// A Drop is a discarded message or record. Err is nil if it needs no attention.
type Drop struct {
	Reason, Key string
	Err         error
}

func (o *Output) drop(reason, key string, err error) {
	o.Drops = append(o.Drops, Drop{reason, key, err})
}

// A Core is one node's replicator. It is not safe for concurrent use.
type Core struct {
	out      Output
	view     *member.View
	writer   *lattice.Writer
	peers    peers
	data     data
	selector selector
	puller   puller
	quorums  quorums
	sweeper  sweeper

	deltaAt, roundAt time.Time
}

// New returns a replicator without data whose packets fit maxPayload.
func New(self member.ID, maxPayload int) *Core {
	c := &Core{writer: lattice.NewWriter(self), selector: newSelector(maxDeltaOps)}
	c.peers = peers{self: member.Member{ID: self}, maxPayload: maxPayload, out: &c.out}
	c.data = data{peers: &c.peers, out: &c.out, types: types{}, groups: []*group{{table: newTable()}}}
	c.puller = puller{peers: &c.peers, data: &c.data, turn: int(c.writer.Node >> 48)}
	c.quorums = quorums{peers: &c.peers, data: &c.data, pending: map[uint64]*request{}}
	c.sweeper = sweeper{&c.peers, &c.data, c.writer, map[string]bool{}}
	return c
}

// Take returns the output since the last call.
func (c *Core) Take() (out Output) {
	out, c.out = c.out, Output{}
	return out
}

// Advance sets the time and the membership.
func (c *Core) Advance(now time.Time, v *member.View) {
	paused := now.UnixMilli()-c.peers.now.UnixMilli() > pausedAfter.Milliseconds()
	if c.peers.now = now; paused {
		c.peers.newEpoch()
	}
	if v != c.view {
		c.view = v
		c.peers.setView(v)
		c.puller.step(false)
		c.quorums.each(func(uint64, *request) {})
	}
}

// Wake returns when to call Tick.
func (c *Core) Wake() time.Time {
	if len(c.selector.logs) > 0 && c.deltaAt.Before(c.roundAt) {
		return c.deltaAt
	}
	return c.roundAt
}

// Tick does the periodic work that is due.
func (c *Core) Tick() {
	now := c.peers.now
	if len(c.selector.logs) > 0 && !now.Before(c.deltaAt) {
		c.deltaAt = now.Add(deltaInterval)
		c.gossip()
	}
	if now.Before(c.roundAt) {
		return
	}
	c.roundAt = now.Add(roundInterval)
	for _, p := range c.peers.list {
		if p.contactable() && !p.absent && !p.responsive() {
			c.peers.send(p.ID, message{kind: kindHello})
		}
	}
	c.puller.step(true)
	c.quorums.each(func(id uint64, r *request) {
		if now.Sub(r.since) >= roundInterval {
			c.quorums.ask(id, r, c.peers.list)
		}
	})
	c.sweeper.step()
}

func (c *Core) gossip() {
	var targets []member.ID
	for _, p := range c.peers.list {
		if p.responsive() {
			targets = append(targets, p.ID)
		}
	}
	c.selector.collect(targets, sliceSize(len(targets), deltaRounds), func(to member.ID, due []batch) {
		m, size := message{kind: kindRecords}, 0
		for i, b := range due {
			if record := c.deltaRecord(b); record != nil {
				m.records, size = append(m.records, record), size+len(record)
			}
			if size >= c.peers.budget() || i == len(due)-1 {
				c.peers.send(to, m)
				m.records, size = nil, 0
			}
		}
	})
	c.selector.cleanup(targets)
	c.selector.forgetIdle()
}

func (c *Core) deltaRecord(b batch) []byte {
	e := c.data.find(probe(b.key, c.selector.logs[b.key].typ))
	if e == nil || !c.peers.fits(e) {
		return nil
	}
	if record := e.deltaRecord(b.delta); record != nil {
		return record
	}
	return e.record()
}

// NoPort records that a member runs no replicator. A replicator runs until its node stops, so the
// report is stale if the member has been heard.
func (c *Core) NoPort(from member.ID) {
	p := c.peers.byID[from]
	if p == nil || p.heard {
		return
	}
	if !p.absent {
		p.absent = true
		c.peers.newEpoch()
	}
	c.quorums.each(func(_ uint64, r *request) { r.excused[from] = true })
}

// Receive handles a packet. It does not retain the payload.
func (c *Core) Receive(from member.ID, payload []byte) {
	p := c.peers.byID[from]
	if p == nil {
		c.out.drop(DropNotMember, "", nil)
		return
	}
	m, err := decodeMessage(payload)
	if err != nil {
		c.out.drop(DropInvalid, "", err)
		return
	}
	c.heard(p, m)
	switch m.kind {
	case kindHello:
		c.peers.send(from, message{kind: kindRecords})
	case kindPull:
		c.peers.send(from, answerPull(&c.data, m))
	case kindRecords:
		c.merge(from, m.records)
		c.puller.replied(p, m)
	case kindRead, kindWrite:
		if reply, err := answerRequest(&c.data, m); err != nil {
			c.out.drop(DropInvalid, "", err)
		} else {
			c.peers.send(from, reply)
		}
	case kindAck, kindNoType, kindOtherType:
		if c.merge(from, m.records) {
			c.quorums.replied(from, m)
		}
	case kindDeltaAck:
		c.quorums.deltaReplied(p, m)
	}
}

func (c *Core) heard(p *peer, m message) {
	appeared, advanced := !p.heard || p.silent, m.epoch > p.epoch
	p.heard, p.absent, p.silent = true, false, false
	p.epoch, p.pulledUs = max(p.epoch, m.epoch), max(p.pulledUs, m.pulled)
	if appeared {
		c.peers.newEpoch()
		c.quorums.each(func(id uint64, r *request) {
			delete(r.excused, p.ID)
			c.quorums.ask(id, r, []*peer{p})
		})
	}
	if appeared || advanced {
		c.puller.step(false)
	}
}

// merge reports whether all records were valid.
func (c *Core) merge(from member.ID, records [][]byte) (ok bool) {
	ok = true
	for _, record := range records {
		switch e, gap, err := c.data.receive(record); {
		case gap:
			c.peers.send(from, message{kind: kindPull, name: groupName(e.Type), spans: []span{{lo: e.hash, hi: e.hash, listed: true}}})
		case err != nil && !errors.Is(err, errUnknownType):
			c.out.drop(DropInvalid, e.Key, err)
			ok = false
		}
	}
	return ok
}

// Register makes this node replicate a type, and returns the pointer that identifies it.
func (c *Core) Register(t lattice.Type) (*lattice.Type, error) {
	known, err := c.data.types.intern(t)
	if err == nil && c.data.group(groupName(known)) == nil {
		c.data.groups = append(c.data.groups, &group{table: newTable(), name: t.Name})
		c.peers.newEpoch()
		c.puller.step(false)
	}
	return known, err
}

func probe(key string, t *lattice.Type) *Entry {
	return &Entry{Key: key, Type: t, hash: lattice.Hash([]byte(key))}
}

// Get returns the local entry, which is immutable, or nil. A tombstone comes with ErrDeleted.
func (c *Core) Get(key string, t *lattice.Type) (*Entry, error) {
	like := probe(key, t)
	if other := c.data.conflict(like); other != "" {
		return nil, wrongType(other, t)
	}
	e := c.data.find(like)
	if e != nil && e.State == nil {
		return e, ErrDeleted
	}
	return e, nil
}

// An Edit is a local update in progress. The caller replaces State, with nil to delete the key.
type Edit struct {
	Entry
	Writer lattice.Writer
	Delta  lattice.Delta
	TTL    time.Duration
	Gossip bool // false if a Request will send the result

	before    lattice.State // at Begin
	committed *Entry        // the local copy just after Commit, unless Gossip is set
}

// Begin starts an update. Other calls may intervene until End, except Begin for the same key.
func (c *Core) Begin(key string, t *lattice.Type) (*Edit, error) {
	e, err := c.Get(key, t)
	if err != nil {
		return nil, err
	}
	if e == nil {
		e = probe(key, t)
		e.State, e.Created = t.Zero(), c.peers.now.UnixMilli()
		delete(c.selector.logs, key) // deltas of an expired value
	}
	c.sweeper.editing[key] = true
	c.writer.Now = max(c.writer.Now+1, c.peers.now.UnixNano())
	return &Edit{Entry: *e, Writer: *c.writer, before: e.State}, nil
}

// End ends an update, whether or not it was committed.
func (c *Core) End(key string) { delete(c.sweeper.editing, key) }

// Commit merges an update into the local copy.
func (c *Core) Commit(e *Edit) error {
	c.writer.Version, c.writer.Now = max(c.writer.Version, e.Writer.Version), max(c.writer.Now, e.Writer.Now)
	if _, err := c.Get(e.Key, e.Type); err != nil {
		return err
	}
	switch {
	case e.State == nil:
		e.Expires, e.marks = c.peers.now.Add(Retention).UnixMilli(), nil
	case e.TTL > 0:
		e.Expires = c.peers.now.Add(e.TTL).UnixMilli()
	case e.Expires == 0:
		e.Expires = Never
	}
	e.Expires = max(e.Expires, e.Created+1) // the creator's clock may be ahead
	if err := c.data.merge(e.Entry, min(MaxValue, c.peers.maxPayload/4)); err != nil {
		return err
	}
	if !e.Gossip {
		e.committed = c.data.find(&e.Entry)
		return nil
	}
	if len(c.selector.logs) >= maxDeltaKeys && c.selector.logs[e.Key] == nil {
		c.out.drop(DropBacklog, e.Key, nil) // anti-entropy delivers it
	} else {
		c.selector.add(e.Key, e.Type, e.Delta)
	}
	return nil
}

// Load merges a stored record, unless it has expired. If want is not nil, the record must be of
// that type.
func (c *Core) Load(record []byte, want *lattice.Type) (expired bool, err error) {
	e, delta, err := c.data.types.decode(record)
	switch {
	case err != nil && !errors.Is(err, errUnknownType):
		return false, err
	case delta != nil:
		return false, lattice.ErrMalformed
	case e.Expires <= c.peers.now.UnixMilli():
		return true, nil
	case want != nil && e.Type != want:
		return false, wrongType(e.Type.Name, want)
	case err != nil:
		return false, nil
	}
	e.Loaded = true
	return false, c.data.merge(e, 0)
}

// Request starts to read a key from, or write its local copy to, the replicas that level requires.
// A Result with the returned ID ends it.
func (c *Core) Request(key string, t *lattice.Type, level int, read bool) uint64 {
	return c.quorums.start(probe(key, t), level, read)
}

// RequestDelta is Request for the write of a committed update. It sends the update's delta first, if
// that is smaller than the value.
//
// While local updates of the key wait for gossip, the whole value is sent at once. Peers that lack those
// updates could not confirm the delta, so sending it would only add a round trip.
func (c *Core) RequestDelta(e *Edit, level int) uint64 {
	awaitsGossip := c.selector.logs[e.Key] != nil
	if e.committed != nil && !awaitsGossip {
		delta := e.Delta.Superseding(e.before, e.committed.State)
		if record := e.committed.deltaRecord(delta); record != nil {
			return c.quorums.startDelta(e.committed, record, level)
		}
	}
	return c.Request(e.Key, e.Type, level, false)
}

// Cancel abandons a request and returns what it was waiting for, unless it has ended.
func (c *Core) Cancel(id uint64) (w member.Wait, pending bool) {
	r, pending := c.quorums.pending[id]
	if pending {
		delete(c.quorums.pending, id)
		w = c.quorums.describe(r)
	}
	return w, pending
}

// Waits describes the oldest requests that have been pending for at least minAge.
func (c *Core) Waits(minAge time.Duration) (waits []member.Wait) {
	for _, id := range sorting.Keys(c.quorums.pending) {
		if r := c.quorums.pending[id]; len(waits) < MaxWaits && c.peers.now.Sub(r.since) >= minAge {
			waits = append(waits, c.quorums.describe(r))
		}
	}
	return waits
}

// Flush asks all replicas to pull from this node, and returns the argument for Flushed.
func (c *Core) Flush() (epoch uint64) {
	c.peers.newEpoch()
	for _, p := range c.peers.list {
		if p.contactable() && !p.absent {
			c.peers.send(p.ID, message{kind: kindHello})
		}
	}
	return c.peers.epoch
}

// Flushed reports whether the replicas that stay have all that this node had at Flush.
func (c *Core) Flushed(epoch uint64) bool {
	return !slices.ContainsFunc(c.peers.list, func(p *peer) bool {
		return p.contactable() && !p.absent && !p.silent && !p.departing() && p.Status != member.Leaving && p.pulledUs < epoch
	})
}

// Size returns the number of entries and their encoded size.
func (c *Core) Size() (entries int, bytes int64) {
	for _, g := range c.data.groups {
		entries += g.count
	}
	return entries, c.data.bytes
}

// Part returns the unexpired entries in one of 256 parts of the key space.
func (c *Core) Part(i uint8) (entries []*Entry) {
	lo := uint64(i) << 56
	for _, g := range c.data.groups {
		entries = append(entries, g.list(lo, lo|(math.MaxUint64>>8))...)
	}
	return slices.DeleteFunc(entries, c.data.expired)
}
