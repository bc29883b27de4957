package work

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/limit"
)

// Work beyond these bounds is found again by its marker. The second half is for keys with few tickets, so
// that one key's backlog does not keep the others out.
const (
	maxTickets     = 1 << 19
	maxTicketBytes = 128 << 20
	fewTickets     = 1000
)

// A Need names the limit that an attempt needs a permit of. It is stored with a task.
type Need struct {
	Limit    string `cbor:"1,keyasint"` // empty for none
	Key      uint64 `cbor:"2,keyasint"` // see HashKey
	Priority int    `cbor:"3,keyasint,omitempty"`
}

// HashKey returns the stored form of a limit's key.
func HashKey(key string) uint64 {
	sum := sha256.Sum256([]byte(key))
	return binary.BigEndian.Uint64(sum[:])
}

// A Want is a task or a step that is ready for an attempt but for its permit.
type Want struct {
	Subject
	Need
	Since int64 // when it was ready; times are Unix microseconds
	Age   int64 // of its task or its run's turn; the older goes first
	Retry bool  // an attempt has failed; retries go in the order in which they ask
}

// Permits has the work of one Runner that waits for limits. That work keeps its marker, and has no run
// until a permit is granted. Nothing here is stored: after a crash the marker has it ask again.
type Permits struct {
	runner    *Runner
	offerEnd  chan struct{} // of capacity 1; see offerSlot
	anyTicket atomic.Bool   // written under mu; work without limits takes no lock

	mu           sync.Mutex
	gates        map[string]*gate              // by limit
	tickets      map[string]map[string]*ticket // those not taken, by entity ID and by the subject's name
	granted      map[string][]*ticket          // those of them that have a permit, by entity ID
	open         map[string]chan struct{}      // of the entities that have a run
	count, bytes int                           // of tickets
	overflows    uint64
}

type ticket struct {
	Want
	entity string
	gate   *gate
	id     uint64

	grantedAt time.Time // zero without a permit
	needsSlot bool      // its entity had no run at that time
	returned  bool      // it has given a permit back
}

func (t *ticket) granted() bool { return !t.grantedAt.IsZero() }

func (t *ticket) size() int { return len(t.entity) + len(t.Name) + len(t.Caller) }

func newPermits(r *Runner) *Permits {
	return &Permits{
		runner: r, offerEnd: make(chan struct{}, 1), gates: map[string]*gate{},
		tickets: map[string]map[string]*ticket{}, granted: map[string][]*ticket{}, open: map[string]chan struct{}{},
	}
}

// Open begins an entity's run. Until Close, changed gets a value when one of its tickets is granted or dropped.
// A run needs it only once it has a ticket.
func (p *Permits) Open(run Run) (changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.gates {
		if len(g.withheld) > 0 && !run.NoSlot {
			g.restore(maps.Values(p.tickets[run.ID]))
		}
	}
	p.open[run.ID] = make(chan struct{}, 1)
	return p.open[run.ID]
}

// Close ends an entity's run. It gets another one when it has a permit.
func (p *Permits) Close(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, id)
	if len(p.granted[id]) > 0 {
		p.runner.addPermitted(id)
		wake.Signal(p.offerEnd)
	}
}

// A Standing says how far work has got with its limit.
type Standing uint8

// The results of [Permits.Ask].
const (
	Overflowed Standing = iota // the queue is full
	Queued
	Granted // [Permits.Take] succeeds while the entity has a run
)

// Ask queues an entity's work, unless it is queued.
func (p *Permits) Ask(id string, w Want) Standing {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.tickets[id][w.Name]
	switch {
	case old == nil:
	case old.Need != w.Need:
		p.withdrawLocked(old)
	case old.granted():
		return Granted
	default:
		return Queued
	}
	if w.Retry {
		w.Age = time.Now().UnixMicro()
	}
	if p.gates[w.Limit] == nil {
		p.gates[w.Limit] = newGate(p, w.Limit)
	}
	t := &ticket{Want: w, entity: id, gate: p.gates[w.Limit]}
	if !p.hasRoomLocked(t) {
		p.overflows++
		return Overflowed
	}
	if p.tickets[id] == nil {
		p.tickets[id] = map[string]*ticket{}
	}
	p.tickets[id][w.Name] = t
	p.count, p.bytes = p.count+1, p.bytes+t.size()
	p.anyTicket.Store(true)
	t.gate.add(t)
	return Queued
}

func (p *Permits) hasRoomLocked(t *ticket) bool {
	if t.gate.byKey[t.Key] >= fewTickets {
		return p.count < maxTickets/2 && p.bytes < maxTicketBytes/2
	}
	return p.count < maxTickets && p.bytes < maxTicketBytes
}

// Granted returns the names of an entity's subjects that have a permit, and the number of all its tickets.
func (p *Permits) Granted(id string) (names []string, tickets int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.granted[id] {
		names = append(names, t.Name)
	}
	return names, len(p.tickets[id])
}

// Take returns nil unless a subject has a permit. release gives that back, and may be called again.
func (p *Permits) Take(id, name string) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tickets[id][name]
	if t == nil || !t.granted() {
		return nil
	}
	if t.needsSlot {
		t.gate.patience = max(t.gate.patience/2, leastPatience)
	}
	p.unlistLocked(t)
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		t.gate.remove(t)
	})
}

// Keep withdraws an entity's tickets, except those of the named subjects.
func (p *Permits) Keep(id string, names map[string]bool) {
	if !p.anyTicket.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepLocked(id, names)
}

func (p *Permits) keepLocked(id string, names map[string]bool) {
	for name, t := range p.tickets[id] {
		if !names[name] {
			p.withdrawLocked(t)
			wake.Signal(p.open[id])
		}
	}
}

// Drop withdraws all tickets of an entity.
func (p *Permits) Drop(id string) { p.Keep(id, nil) }

func (p *Permits) withdrawLocked(t *ticket) {
	p.unlistLocked(t)
	t.gate.remove(t)
}

func (p *Permits) unlistLocked(t *ticket) {
	delete(p.tickets[t.entity], t.Name)
	if len(p.tickets[t.entity]) == 0 {
		delete(p.tickets, t.entity)
	}
	p.count, p.bytes = p.count-1, p.bytes-t.size()
	p.anyTicket.Store(p.count > 0)
	p.ungrantLocked(t)
	t.gate.unlist(t)
}

func (p *Permits) grantLocked(t *ticket) {
	changed := p.open[t.entity]
	t.grantedAt, t.needsSlot = time.Now(), changed == nil
	t.gate.unused[t] = struct{}{}
	p.granted[t.entity] = append(p.granted[t.entity], t)
	if t.needsSlot {
		p.runner.addPermitted(t.entity)
		wake.Signal(p.offerEnd)
	} else {
		wake.Signal(changed)
	}
}

// ungrantLocked records that a ticket's permit, if it has one, was taken or given up.
func (p *Permits) ungrantLocked(t *ticket) {
	if !t.granted() {
		return
	}
	t.grantedAt = time.Time{}
	delete(t.gate.unused, t)
	p.granted[t.entity] = slices.DeleteFunc(p.granted[t.entity], func(other *ticket) bool { return other == t })
	if len(p.granted[t.entity]) == 0 {
		delete(p.granted, t.entity)
	}
}

// offerSlot keeps a slot for the work that has returned its permit, until that has another or the patience of
// its gate has passed.
func (p *Permits) offerSlot(ctx context.Context) {
	wake.SleepUnless(ctx, p.offerEnd, p.restoreAll())
}

// restoreAll queues the withheld tickets again, and returns how long to wait for a grant.
func (p *Permits) restoreAll() (patience time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wake.Clear(p.offerEnd)
	for _, g := range p.gates {
		if len(g.withheld) > 0 {
			g.restore(maps.Keys(g.withheld))
			patience = max(patience, g.patience)
			g.patience = timing.Double(g.patience, Century)
		}
	}
	return patience
}

// roomLocked returns how many attempts could begin soon. With inAdvance it is at least 1 unless the node is
// stopping, so that work without a limit cannot keep all slots.
func (p *Permits) roomLocked(inAdvance bool) int {
	if p.runner.Stopping() {
		return -1
	}
	room := p.runner.Free()
	if inAdvance {
		room = max(room, 1)
	}
	for id := range p.open {
		room += min(len(p.tickets[id]), 1) // it has a slot
	}
	return room
}

// Waiting returns an entity's work that has not begun.
func (p *Permits) Waiting(id string) (all []Want) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.tickets[id] {
		all = append(all, t.Want)
	}
	return all
}

// Has reports whether an entity has a ticket.
func (p *Permits) Has(id string) bool {
	if !p.anyTicket.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tickets[id] != nil
}

func (p *Permits) counts() (waiting int, overflows uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count, p.overflows
}

// dropIf withdraws the tickets of the matching entities that have no run.
func (p *Permits) dropIf(matches func(id string) bool) {
	p.mu.Lock()
	ids := slices.Collect(maps.Keys(p.tickets))
	p.mu.Unlock()
	ids = slices.DeleteFunc(ids, func(id string) bool { return !matches(id) })
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if p.open[id] == nil {
			p.keepLocked(id, nil)
		}
	}
}

// A backlog is the work that waits for one limit.
type backlog struct {
	count    int
	oldest   Want
	withheld bool         // some of it has returned a permit
	usage    *limit.Usage // nil if the limit's node has not sent it
	problem  error        // nil if the limit is merely reached
	since    time.Time
	policy   limit.Policy
	paused   limit.Override // of its key that has been paused longest
}

func (b *backlog) notePause(o limit.Override) {
	if o.PausedAt != 0 && (b.paused.PausedAt == 0 || o.PausedAt < b.paused.PausedAt) {
		b.paused = o
	}
}

// overrides returns the clauses for /why about the overrides that concern the work, and what ends a pause.
func (b *backlog) overrides() (why, act string) {
	now := time.Now().UnixNano()
	if own := b.policy.Overrides.Keys[b.oldest.Key]; own.Numbers != (limit.Numbers{}) {
		why += fmt.Sprintf("; key %s has %v", printable.Quote(string(own.Key)), own.Numbers)
	}
	if b.paused.PausedAt != 0 {
		why += fmt.Sprintf("; key %s has been paused for %v", printable.Quote(string(b.paused.Key)), b.paused.PausedFor(now))
		act = "to end the pause: troupe limits resume " + b.oldest.Limit + " --key KEY"
	}
	if all := b.policy.Overrides.All; all.PausedAt != 0 {
		why += fmt.Sprintf("; the limit has been paused for %v", all.PausedFor(now))
		act = "to end the pause: troupe limits resume " + b.oldest.Limit
	}
	return why, act
}

// backlogs describes the waiting work of one caller, or with "" of all.
func (p *Permits) backlogs(caller string) (all []backlog) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range sorting.Keys(p.gates) {
		if b := p.gates[name].backlog(caller); b.count > 0 {
			all = append(all, b)
		}
	}
	return all
}
