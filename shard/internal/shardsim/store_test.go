package shardsim

import (
	"maps"
	"time"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/ring"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// seatTTL is how long a seat lasts in storms.
const seatTTL = 3 * time.Second

// A database is the store of a world. Locks and fences follow the
// rules of the drivers, which are package store's.
type database struct {
	w       *world
	ttl     time.Duration // of seats
	calls   int
	term    uint64
	token   uint64
	seats   map[string]*sitting
	latches map[string]driver.LockRecord
	fences  map[string]driver.Fence
	away    time.Time // it answers nobody until then

	pins     map[string]protocol.Pin
	pinFence driver.Fence               // all pins share one fence
	owners   map[protocol.Tenure]string // the runner to which each lock was granted
}

type sitting struct {
	seat  ring.Lease
	until time.Time
}

func newDatabase(w *world) *database {
	return &database{
		w: w, ttl: seatTTL, seats: map[string]*sitting{}, latches: map[string]driver.LockRecord{}, fences: map[string]driver.Fence{},
		pins: map[string]protocol.Pin{}, owners: map[protocol.Tenure]string{},
	}
}

// backup returns a function that restores the leases, locks and fences as they are now.
func (d *database) backup() (restore func()) {
	term, token, latches, fences := d.term, d.token, maps.Clone(d.latches), maps.Clone(d.fences)
	seats := map[string]*sitting{}
	for runner, s := range d.seats {
		seats[runner] = new(*s)
	}
	return func() { d.term, d.token, d.latches, d.fences, d.seats = term, token, latches, fences, seats }
}

// savePin stores a pin as package authority does, under the pin's own epoch.
func (d *database) savePin(pin protocol.Pin) coordinator.PinSaved {
	if !d.pins[pin.Shard].At.Less(pin.At) {
		return coordinator.PinSaved{Kept: true}
	}
	fence, err := d.pinFence.Admit(driver.Ownership{Epoch: driver.Epoch(pin.At)})
	if err == nil {
		d.pinFence, d.pins[pin.Shard] = fence, pin
	}
	return coordinator.PinSaved{Kept: err == nil, Fenced: err != nil}
}

// expire forgets the seats that have run out.
func (d *database) expire() {
	for runner, s := range d.seats {
		if !d.w.now.Before(s.until) {
			delete(d.seats, runner)
		}
	}
}

func (d *database) sits(runner string, token uint64) bool {
	d.expire()
	s := d.seats[runner]
	return s != nil && s.seat.Token == token
}

func (d *database) sit(runner string, note []byte) uint64 {
	d.expire()
	if len(d.seats) == 0 {
		d.term++
	}
	s := d.seats[runner]
	if s == nil {
		d.token++
		s = &sitting{seat: ring.Lease{Runner: runner, Token: d.token}}
		d.seats[runner] = s
	}
	s.seat.Metadata, s.until = note, d.w.now.Add(d.ttl)
	return s.seat.Token
}

func (d *database) keep(runner string, token uint64, note []byte) bool {
	if !d.sits(runner, token) {
		return false
	}
	d.seats[runner].seat.Metadata, d.seats[runner].until = note, d.w.now.Add(d.ttl)
	return true
}

func (d *database) rise(runner string, token uint64) {
	if d.sits(runner, token) {
		delete(d.seats, runner)
	}
}

// raise gives a term above all that were given and claimed.
func (d *database) raise(least uint64) uint64 {
	for _, f := range d.fences { // any order: only the highest
		d.term = max(d.term, f.Epoch.Term)
	}
	d.term = max(d.term+1, least)
	return d.term
}

// carryOut does what a core asks, at this moment.
func (d *database) carryOut(runner string, r ring.Request) ring.Input {
	switch r := r.(type) {
	case ring.AcquireLocks:
		return d.take(runner, r)
	case ring.ReleaseLocks:
		d.give(runner, r)
		return ring.LocksReleased{}
	case ring.ReadTable:
	}
	return d.table()
}

func (d *database) take(runner string, r ring.AcquireLocks) ring.Input {
	if r.MinTerm != 0 {
		d.raise(r.MinTerm)
	}
	if !d.sits(runner, r.Token) {
		return ring.Failed{Cause: "lease lost"}
	}
	lasts := map[store.Token]bool{}
	for _, s := range d.seats {
		lasts[store.Token(s.seat.Token)] = true
	}
	var taken ring.LocksAcquired
	for _, shard := range r.Shards {
		before := d.latches[shard]
		l, anew := before.Lock(store.Token(r.Token), lasts[before.Holder], d.term, d.fences[shard].Epoch)
		if anew {
			d.latches[shard] = d.w.mutant.latched(before, l)
			d.owners[protocol.Tenure{Shard: shard, Epoch: protocol.Epoch(l.Epoch)}] = runner
		}
		if l.Holder == store.Token(r.Token) {
			taken.Locks = append(taken.Locks, ring.Lock{Shard: shard, Runner: runner, Token: r.Token, Epoch: protocol.Epoch(d.latches[shard].Epoch)})
		}
	}
	return taken
}

func (d *database) give(runner string, r ring.ReleaseLocks) {
	for _, l := range r.Locks {
		had := driver.LockRecord{Holder: store.Token(r.Token), Epoch: driver.Epoch(l.Epoch)}
		if d.sits(runner, r.Token) && d.latches[l.Shard] == had || d.w.mutant == givesByName {
			d.latches[l.Shard] = driver.LockRecord{Epoch: d.latches[l.Shard].Epoch}
		}
	}
}

func (d *database) table() ring.Table {
	d.expire()
	var seats []driver.LiveRingLease
	notes := map[string][]byte{}
	for _, s := range d.seats {
		notes[s.seat.Runner] = s.seat.Metadata
		seats = append(seats, driver.LiveRingLease{
			RingLease: driver.RingLease{Runner: s.seat.Runner, Metadata: s.seat.Metadata}, Token: store.Token(s.seat.Token), Left: s.until.Sub(d.w.now),
		})
	}
	var locks []driver.Lock
	for shard, l := range d.latches {
		locks = append(locks, driver.Lock{Shard: shard, Token: l.Holder, Epoch: l.Epoch})
	}
	var t ring.Table
	seats, locks = driver.LiveTable(seats, locks)
	for _, s := range seats {
		t.Leases = append(t.Leases, ring.Lease{Runner: s.Runner, Token: uint64(s.Token), Metadata: s.Metadata})
	}
	for _, l := range locks {
		t.Locks = append(t.Locks, ring.Lock{Shard: l.Shard, Runner: l.Runner, Token: uint64(l.Token), Epoch: protocol.Epoch(l.Epoch)})
	}
	return t
}

// write is what an entity stores with what it has handled; the fence refuses it to
// all but the newest owner.
func (d *database) write(shard string, epoch protocol.Epoch) (highest protocol.Epoch, ok bool) {
	f, err := d.fences[shard].Admit(driver.Ownership{Epoch: driver.Epoch(epoch)})
	d.fences[shard] = f
	return protocol.Epoch(f.Epoch), err == nil
}

// call has the store do something for a node, and hands the node what came of it:
// at the latest when the time for a try is over, whatever has become of the request.
func (d *database) call(n *node, do func() any, answer func(any)) {
	w, began := d.w, d.w.now
	d.calls++
	limit := began.Add(d.ttl / 5)
	answered := false
	once := func(result any) {
		if !answered {
			answered = true
			answer(result)
		}
	}
	w.at(n, limit, func() { once(nil) })
	there, back := w.way(w.faults.store), w.way(w.faults.store)
	switch {
	case w.now.Before(d.away), w.now.Before(n.cutOff):
		if w.chance(0.5) { // refused at once; or nobody hears it
			w.at(n, w.now.Add(there), func() { once(nil) })
		}
		return
	case w.chance(w.faults.storeLate): // it waits somewhere, and is carried out when nobody expects it
		there = w.upTo(3 * time.Second)
	case w.chance(w.faults.storeSlow) && w.chance(0.5):
		there = w.upTo(d.ttl / 6)
	case w.chance(w.faults.storeSlow): // it is carried out at once, and answered just in time
		back = w.upTo(d.ttl / 6)
	}
	lost := w.chance(w.faults.storeLost)
	w.after(there, func() {
		result := do()
		if arrive := w.now.Add(back); !lost && arrive.Before(limit) {
			w.at(n, arrive, func() { once(result) })
		}
	})
}

// A keeper keeps a node's seat, by the machine that package store uses.
type keeper struct {
	n       *node
	machine *lease.Machine
	desired ring.DesiredLease
	until   time.Time // that the core was told
	tick    time.Time
}

func newKeeper(n *node) *keeper {
	ttl := n.w.db.ttl
	return &keeper{n: n, machine: lease.New(lease.Config{TTL: ttl, Renew: ttl / 5, Try: ttl / 5, Margin: ttl / 8})}
}

// want acquires, renews or releases the lease, as the core has asked.
func (k *keeper) want(desired ring.DesiredLease) {
	before := k.desired
	k.desired = desired
	token, _, held := k.machine.Holding()
	switch {
	case desired.Wanted && held && token <= desired.Spent:
		k.step(lease.Drop{})
		k.step(lease.Want{})
	case desired.Wanted && !before.Wanted:
		k.step(lease.Want{})
	case !desired.Wanted && before.Wanted:
		k.step(lease.Drop{})
	case desired.Wanted && string(desired.Metadata) != string(before.Metadata):
		k.step(lease.Touch{})
	}
}

func (k *keeper) step(in lease.Input) {
	n, w := k.n, k.n.w
	out := k.machine.Step(w.now, in)
	if out.Do != nil {
		k.ask(*out.Do)
	}
	if !out.Wake.IsZero() && !out.Wake.Equal(k.tick) {
		k.tick = out.Wake
		w.at(n, later(w.now, out.Wake), func() { k.step(lease.Tick{}) })
	}
	if token, until, held := k.machine.Holding(); held && !until.Equal(k.until) {
		k.until = until
		n.step(ring.LeaseGranted{Token: token, Until: w.mutant.trusted(w.now, until)})
	}
	for _, e := range out.Events {
		if _, ok := e.(lease.Lost); ok {
			if !w.mutant.trustsItself() {
				n.step(ring.LeaseLost{Cause: "the store has not confirmed it"})
			}
			if k.desired.Wanted {
				k.step(lease.Want{})
			}
		}
	}
}

func (k *keeper) ask(r lease.Request) {
	n, d := k.n, k.n.w.db
	runner, note := n.id.String(), k.desired.Metadata
	refused := lease.Answer{Outcome: lease.Refused}
	do := func() any {
		switch r.Op {
		case lease.Acquire:
			return lease.Answer{Outcome: lease.Granted, Token: d.sit(runner, note), Left: d.ttl}
		case lease.Renew:
			if d.keep(runner, r.Token, note) {
				return lease.Answer{Outcome: lease.Granted, Token: r.Token, Left: d.ttl}
			}
			return refused
		case lease.Release:
			d.rise(runner, r.Token)
			return lease.Answer{Outcome: lease.Granted, Token: r.Token}
		case lease.Read:
		}
		d.expire()
		if s := d.seats[runner]; s != nil {
			return lease.Answer{Outcome: lease.Granted, Token: s.seat.Token, Left: s.until.Sub(d.w.now)}
		}
		return refused
	}
	d.call(n, do, func(result any) {
		a, ok := result.(lease.Answer)
		if !ok {
			a = lease.Answer{Outcome: lease.Unknown}
		}
		k.step(a)
	})
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
