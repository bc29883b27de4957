package swarm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

type access int

const (
	read access = iota
	write
	commit
	transaction
)

// A faultyStore is one process's connection to the database. It adds latency and faults, and breaks when the process is killed.
type faultyStore struct {
	*simulation
	from *process
}

// A callFault is what happens to one call.
type callFault struct {
	*faultyStore
	before, after time.Duration
	lost          string        // "request", "reply" or ""
	late          time.Duration // a lost request arrives after this time
	until         time.Time     // of an outage; the call waits if that hangs
	crash         string        // the process dies "before" or "after" the call is carried out
	writes        bool
}

func (f callFault) faulty() bool {
	return f.lost != "" || f.crash != "" || !f.until.IsZero() || f.on["lateWrite"] || f.on["failover"]
}

func (l *faultyStore) nextFault(a access) callFault {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, f := time.Now(), callFault{faultyStore: l, writes: a != read}
	l.counts["store calls"]++
	progress.Add(1)
	latency, during := 2*time.Millisecond, func(fault string) bool { return now.Before(l.until[fault]) && l.faultRandom.IntN(5) == 0 }
	if during("slowStore") {
		latency = 1500 * time.Millisecond
	}
	d := time.Duration(l.faultRandom.Int64N(int64(latency)))
	if l.faultRandom.IntN(2) == 0 {
		f.before = d
	} else {
		f.after = d
	}
	switch {
	case now.Before(l.from.frozen):
		f.lost, f.late, f.until = "request", l.from.frozen.Sub(now), l.from.frozen
		if !f.writes {
			f.lost, f.before, f.until = "", l.from.frozen.Sub(now), time.Time{}
		}
	case now.Before(l.until["outage"]) || now.Before(l.from.cutOff):
		f.lost = "request"
		if l.hangs {
			f.until = slices.MaxFunc([]time.Time{l.until["outage"], l.from.cutOff}, time.Time.Compare)
		}
	case during("lostReply"):
		f.lost = "reply"
	case during("lostRequest"):
		f.lost = "request"
	case f.writes && during("lateWrite"):
		f.lost, f.late = "request", 1+time.Duration(l.faultRandom.Int64N(int64(pick(l.faultRandom, 10*time.Millisecond, time.Second, 10*time.Second))))
	}
	if t := l.crashPoint; t != nil && a >= t.at && now.Before(t.until) {
		t.skip--
		if t.skip < 0 {
			f.crash, l.crashPoint = pick(l.faultRandom, "before", "after", "late"), nil
		}
	}
	return f
}

// A crashPoint kills the process that makes a certain write.
type crashPoint struct {
	at    access
	skip  int
	until time.Time
}

var errLost = fmt.Errorf("%w: injected", store.ErrUnknown)

// get makes a call of the store under a fault.
func get[T any](ctx context.Context, f callFault, call func(context.Context) (T, error)) (none T, _ error) {
	later := func(d time.Duration) {
		f.count("late writes")
		f.background.Go(func() {
			if sleep(f.ctx, d) == nil {
				_, _ = call(f.ctx)
			}
		})
	}
	if f.from.dead.Load() {
		time.Sleep(time.Millisecond)
		return none, errLost
	}
	if f.crash != "" {
		f.count("crashes at a write")
		switch f.crash {
		case "after":
			_, _ = call(ctx)
		case "late":
			later(f.before + f.after*1000)
		}
		f.kill(f.from)
		return none, errLost
	}
	failovers := f.failovers.Load()
	if f.before > 0 && sleep(ctx, f.before) != nil {
		if f.writes && f.on["lateWrite"] {
			later(f.before)
		}
		return none, fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
	if f.lost == "request" || f.failovers.Load() != failovers {
		if f.late > 0 {
			later(f.late)
		}
		if !f.until.IsZero() {
			_ = sleep(ctx, time.Until(f.until))
		}
		time.Sleep(f.after)
		return none, errLost
	}
	answer, err := call(ctx)
	if f.after > 0 && sleep(ctx, f.after) != nil {
		return none, fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
	if f.lost == "reply" || f.failovers.Load() != failovers || f.from.dead.Load() {
		f.count("lost replies")
		return none, errLost
	}
	return answer, err
}

func do(ctx context.Context, f callFault, call func(context.Context) error) error {
	_, err := get(ctx, f, func(ctx context.Context) (struct{}, error) { return struct{}{}, call(ctx) })
	return err
}

// send copies a batch, as a driver does when it writes it to the network. The receipts come with the answer.
func (l *faultyStore) send(ctx context.Context, a access, b store.Batch, call func(context.Context, store.Batch) error) error {
	f := l.nextFault(a)
	if !f.faulty() && !l.on["slowStore"] {
		return do(ctx, f, func(ctx context.Context) error { return call(ctx, b) })
	}
	receipts := map[*store.Receipt]*store.Receipt{}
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
				receipts[m.Receipt] = &store.Receipt{Order: m.Receipt.Order}
				m.Receipt = receipts[m.Receipt]
			}
		}
	}
	err := do(ctx, f, func(ctx context.Context) error { return call(ctx, b) })
	for theirs, ours := range receipts {
		if id, first := ours.Stored(); err == nil && id != 0 {
			theirs.Fill(id, first)
		}
	}
	return err
}
