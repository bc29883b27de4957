package faulty

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Conn is one process's connection to the database.
type Conn struct {
	Dead atomic.Bool // the process has ended, so no call has an effect

	db   *Database
	kill func()

	frozen, cutOff time.Time // the database's mutex guards these
}

// Connect takes a function that kills the process and sets Dead, for a [Trap].
func (d *Database) Connect(kill func()) *Conn { return &Conn{db: d, kill: kill} }

// Store returns the store for the process's node.
func (c *Conn) Store() store.Store { return calls{Wrap(c.db, c), c} }

// Freeze holds up all calls until a time. Writes are then carried out without an answer.
func (c *Conn) Freeze(until time.Time) { c.db.locked(func() { c.frozen = until }) }

// CutOff is an [Outage] for this process alone.
func (c *Conn) CutOff(until time.Time) { c.db.locked(func() { c.cutOff = until }) }

// A callFault is what happens to one call.
type callFault struct {
	*Conn
	before, after time.Duration
	loss          Fault         // LostRequest, LostReply, LateWrite or ""
	late          time.Duration // of a LateWrite
	until         time.Time     // a lost request hangs until then
	kills         bool          // in place of the answer
	writes        bool
}

func (c *Conn) nextFault(a Access) callFault {
	d := c.db
	d.mu.Lock()
	defer d.mu.Unlock()
	now, f, latency := time.Now(), callFault{Conn: c, writes: a != Read}, 2*time.Millisecond
	if d.strikes(Slow) {
		latency = 1500 * time.Millisecond
	}
	f.before = d.upTo(latency)
	if d.random.IntN(2) == 0 {
		f.before, f.after = 0, f.before
	}
	f.late = d.upTo([...]time.Duration{10 * time.Millisecond, time.Second, 10 * time.Second}[d.random.IntN(3)])
	switch outage := slices.MaxFunc([]time.Time{d.until[Outage], c.cutOff}, time.Time.Compare); {
	case now.Before(c.frozen) && f.writes:
		f.loss, f.late, f.until = LateWrite, c.frozen.Sub(now), c.frozen
	case now.Before(c.frozen):
		f.before = c.frozen.Sub(now)
	case now.Before(outage) && d.Hangs:
		f.loss, f.until = LostRequest, outage
	case now.Before(outage), d.strikes(LostRequest):
		f.loss = LostRequest
	case d.strikes(LostReply):
		f.loss = LostReply
	case f.writes && d.strikes(LateWrite):
		f.loss = LateWrite
	}
	trap, sprung := d.spring(c, a)
	if sprung {
		f.loss, f.kills = trap.Loss, trap.Kills
	}
	return f
}

var errLost = fmt.Errorf("%w: injected", store.ErrUnknown)

// Inject implements [Injector].
func (c *Conn) Inject(ctx context.Context, a Access, call Request) error {
	return c.nextFault(a).apply(ctx, call)
}

// apply makes a call of the store under the fault.
func (f callFault) apply(ctx context.Context, call Request) error {
	d := f.db
	d.Count("store calls")
	later := func(delay time.Duration) {
		d.Count("late writes")
		d.locked(func() { d.late = time.Now().Add(max(delay, time.Until(d.late))) })
		time.AfterFunc(delay, func() { _ = call(context.Background(), false) })
	}
	if f.Dead.Load() {
		time.Sleep(time.Millisecond)
		return errLost
	}
	if f.kills {
		d.Count("crashes at a write")
		defer f.kill()
	}
	failovers := d.failovers.Load()
	if err := sleep(ctx, f.before); err != nil {
		if f.writes && d.Persists {
			later(f.before)
		}
		return err
	}
	if f.loss == LateWrite {
		later(f.late)
	}
	if f.loss == LateWrite || f.loss == LostRequest || d.failovers.Load() != failovers {
		_ = sleep(ctx, time.Until(f.until))
		time.Sleep(f.after)
		return errLost
	}
	err := call(ctx, true)
	if ended := sleep(ctx, f.after); ended != nil {
		return ended
	}
	if f.loss == LostReply || d.failovers.Load() != failovers || f.Dead.Load() {
		d.Count("lost replies")
		return errLost
	}
	return err
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	if elapsed := wake.Sleep(ctx, d); elapsed {
		return nil
	}
	return fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
}

// send copies a batch, as a driver does when it writes it to the network. The receipts come with the answer.
func (c *Conn) send(ctx context.Context, a Access, b driver.Batch, call func(context.Context, driver.Batch) error) error {
	receipts := map[*driver.Receipt]*driver.Receipt{}
	b.Writes = slices.Clone(b.Writes)
	for i := range b.Writes {
		w := &b.Writes[i]
		w.Events, w.Results, w.Entries = slices.Clone(w.Events), slices.Clone(w.Results), slices.Clone(w.Entries)
		w.Mail.Acks, w.Mail.Cancels = slices.Clone(w.Mail.Acks), slices.Clone(w.Mail.Cancels)
		w.Mail.Outbox, w.Mail.Recalls = slices.Clone(w.Mail.Outbox), slices.Clone(w.Mail.Recalls)
		if w.Snapshot != nil {
			w.Snapshot = new(*w.Snapshot)
			w.Snapshot.Data = slices.Clone(w.Snapshot.Data)
		}
		for j := range w.Mail.Outbox {
			if m := &w.Mail.Outbox[j]; m.Receipt != nil {
				receipts[m.Receipt] = &driver.Receipt{Order: m.Receipt.Order}
				m.Receipt = receipts[m.Receipt]
			}
		}
	}
	fault := c.nextFault(a)
	loss, kills := c.db.Observer.Sending(c, b)
	if loss != "" {
		fault.loss, fault.kills = loss, kills
	}
	c.db.locked(func() {
		if time.Now().Before(c.db.until[Full]) {
			fault.before += time.Duration(len(b.Writes)) * PerWrite
		}
	})
	err := fault.apply(ctx, func(ctx context.Context, _ bool) error {
		accepted := c.db.Observer.Committing(b)
		err := call(ctx, b)
		if err == nil {
			accepted()
		}
		return err
	})
	for theirs, ours := range receipts {
		if id, first := ours.Stored(); err == nil && id != 0 {
			theirs.Fill(id, first)
		}
	}
	return err
}
