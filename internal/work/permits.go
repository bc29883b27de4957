package work

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"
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
	Since int64 // Unix microseconds; the older goes first
}

// Permits has the work of one Runner that waits for limits. That work keeps its marker, and has no run
// until a permit is granted. Nothing here is stored: after a crash the marker has it ask again.
type Permits struct {
	runner *Runner

	mu           sync.Mutex
	gates        map[string]*gate              // by limit
	tickets      map[string]map[string]*ticket // those not taken, by entity ID and by the subject's name
	open         map[string]chan struct{}      // of the entities that have a run
	count, bytes int                           // of tickets
	overflows    uint64
}

type ticket struct {
	Want
	entity  string
	gate    *gate
	id      uint64
	granted bool
}

func (t *ticket) size() int { return len(t.entity) + len(t.Name) + len(t.Caller) }

func newPermits(r *Runner) *Permits {
	return &Permits{runner: r, gates: map[string]*gate{}, tickets: map[string]map[string]*ticket{}, open: map[string]chan struct{}{}}
}

// Open begins an entity's run. Until Close, changed gets a value when one of its tickets is granted or dropped.
func (p *Permits) Open(id string) (changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[id] = make(chan struct{}, 1)
	return p.open[id]
}

// Close ends an entity's run. It gets another one when it has a permit.
func (p *Permits) Close(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, id)
	for _, t := range p.tickets[id] {
		if t.granted {
			p.runner.addPermitted(id)
			return
		}
	}
}

// Ask queues an entity's work, unless it is queued.
func (p *Permits) Ask(id string, w Want) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.tickets[id][w.Name]
	if old != nil && old.Need == w.Need {
		return
	}
	if old != nil {
		p.withdrawLocked(old)
	}
	if p.gates[w.Limit] == nil {
		p.gates[w.Limit] = newGate(p, w.Limit)
	}
	t := &ticket{Want: w, entity: id, gate: p.gates[w.Limit]}
	if !p.hasRoomLocked(t) {
		p.overflows++
		return
	}
	if p.tickets[id] == nil {
		p.tickets[id] = map[string]*ticket{}
	}
	p.tickets[id][w.Name] = t
	p.count, p.bytes = p.count+1, p.bytes+t.size()
	t.gate.add(t)
}

func (p *Permits) hasRoomLocked(t *ticket) bool {
	if t.gate.byKey[t.Key] >= fewTickets {
		return p.count < maxTickets/2 && p.bytes < maxTicketBytes/2
	}
	return p.count < maxTickets && p.bytes < maxTicketBytes
}

// Granted reports whether [Permits.Take] would succeed.
func (p *Permits) Granted(id, name string, need Need) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tickets[id][name]
	return t != nil && t.granted && t.Need == need
}

// Take returns nil unless a subject has a permit. release gives that back, and may be called again.
func (p *Permits) Take(id, name string) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tickets[id][name]
	if t == nil || !t.granted {
		return nil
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
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepLocked(id, names)
}

func (p *Permits) keepLocked(id string, names map[string]bool) {
	for name, t := range p.tickets[id] {
		if !names[name] {
			p.withdrawLocked(t)
			notify(p.open[id])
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
	t.gate.unlist(t)
}

func (p *Permits) grantedLocked(id string) {
	if changed := p.open[id]; changed != nil {
		notify(changed)
	} else {
		p.runner.addPermitted(id)
	}
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// roomLocked returns how many attempts could begin soon. It is at least 1 unless the node is stopping, so
// that work without a limit cannot keep all slots.
func (p *Permits) roomLocked() int {
	if p.runner.isStopping() {
		return 0
	}
	room := max(p.runner.Free(), 1)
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

func (p *Permits) has(id string) bool {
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
	count   int
	oldest  Want
	problem error // nil if the limit is merely reached
	since   time.Time
}

// backlogs describes the waiting work of one caller, or with "" of all.
func (p *Permits) backlogs(caller string) (all []backlog) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.gates)) {
		if b := p.gates[name].backlog(caller); b.count > 0 {
			all = append(all, b)
		}
	}
	return all
}
