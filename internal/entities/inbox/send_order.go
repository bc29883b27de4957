package inbox

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	maxOrdered = 1 << 15 // pairs of a sender and a recipient, in each of two generations

	// An inbox is stuck if its first message is this old, and stays first for this long. One execution of a transaction is shorter.
	stuckAge, stuckFor = 6 * time.Second, time.Second
)

// A SendOrder remembers the senders on a node whose messages to one type were stored although they were sent as plain ones.
// Their later messages must not overtake those.
type SendOrder struct {
	db       driver.Inbox
	ring     driver.TypeID
	warnings *drops.Log
	stopped  <-chan struct{} // the node's
	seed     maphash.Seed
	size     atomic.Int64

	mu                sync.Mutex
	current, previous map[uint64]int64 // by pair: a time that no Message.Sent of its messages exceeds
}

// NewSendOrder returns that of a type.
func NewSendOrder(db driver.Inbox, r driver.TypeID, warnings *drops.Log, stopped <-chan struct{}) *SendOrder {
	return &SendOrder{db: db, ring: r, warnings: warnings, stopped: stopped, seed: maphash.MakeSeed(), current: map[uint64]int64{}}
}

func (o *SendOrder) edit(sender, id string, f func(pair uint64)) {
	pair := maphash.Comparable(o.seed, [2]string{sender, id})
	o.mu.Lock()
	defer o.mu.Unlock()
	f(pair)
	o.size.Store(int64(len(o.current) + len(o.previous)))
}

// Stored follows each such message.
func (o *SendOrder) Stored(sender, id string) {
	o.edit(sender, id, func(pair uint64) {
		if len(o.current) == maxOrdered {
			o.current, o.previous = map[uint64]int64{}, o.current
		}
		o.current[pair] = max(time.Now().UnixMicro(), o.current[pair]+1)
	})
}

// lastSent returns 0 if the pair has no such message.
func (o *SendOrder) lastSent(sender, id string) (sent int64) {
	if o.size.Load() > 0 {
		o.edit(sender, id, func(pair uint64) { sent = max(o.current[pair], o.previous[pair]) })
	}
	return sent
}

func (o *SendOrder) forget(sender, id string, sent int64) {
	o.edit(sender, id, func(pair uint64) {
		if max(o.current[pair], o.previous[pair]) == sent {
			delete(o.current, pair)
			delete(o.previous, pair)
		}
	})
}

// first returns the entity's oldest immediate message that was sent by then, or the zero Message.
func (o *SendOrder) first(ctx context.Context, id string, sent int64) (driver.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, stuckAge)
	defer cancel()
	page, err := receive(ctx, o.db, o.ring, id, 0)
	at := slices.IndexFunc(page.Messages, func(m driver.Message) bool { return m.Due == 0 && m.Sent <= sent })
	if at < 0 {
		return driver.Message{}, err
	}
	return page.Messages[at], nil
}

// Await waits until the sender's messages are handled. It does not wait for an inbox that is failing or stuck, because
// one such message must not stop the entity's calls. An inbox that cannot be read does not count as stuck.
func (o *SendOrder) Await(ctx context.Context, sender, id string, timeout time.Duration) error {
	sent := o.lastSent(sender, id)
	if sent == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	head, since := int64(0), time.Now()
	var unreadable int64 // when a read last failed; the entity could not read its messages either
	for pause := time.Millisecond; ; pause = timing.Double(pause, 100*time.Millisecond) {
		m, err := o.first(ctx, id, sent)
		if err != nil {
			unreadable = now()
		}
		if m.ID != head {
			head, since = m.ID, time.Now()
		}
		handled := err == nil && m.ID == 0
		age := time.Since(time.UnixMicro(max(cmp.Or(m.Sent, sent), unreadable)))
		stuck := m.Attempts > 0 || time.Since(since) >= stuckFor && age >= stuckAge
		if stuck && !handled {
			o.warnings.Warn("a message has overtaken a sent transaction, whose inbox makes no progress", "overtaken", slog.String("type", o.ring.Type), slog.String("id", id))
		}
		if stuck || handled {
			o.forget(sender, id, sent)
			return nil
		}
		if stopped := wake.SleepUnless(ctx, o.stopped, pause); stopped { // the message cannot overtake any more, and fails like any other on a stopped node
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("wait for a transaction that was sent earlier: %w", ctx.Err())
		}
	}
}
