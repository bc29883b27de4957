package inbox

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/printable"
	results "github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

// A store with driver.Capabilities.KeepsKeys does not delete an idempotency key that a stored message has.
// Any other store is told to keep keys for twice their TTL, and a message may wait there for one TTL.
// It may wait longer if the store keeps traces; see driver.Capabilities.KeepsTraces.

// ErrOutlivedKey makes a dead letter of a message that may be a repeat. Its text is stored.
const ErrOutlivedKey = actor.Error("deliver: the message has waited for longer than KeyTTL, so it may repeat one that has succeeded; " +
	"a retry applies it in either case")

// ErrAmbiguousKey makes a dead letter of an [AmbiguousUse]. Its text is stored.
const ErrAmbiguousKey = actor.Error("deliver: the message was sent before its idempotency key expired and was due after that, " +
	"so it may be a repeat or a further occurrence; to apply it, retry it by its ID, and otherwise discard it")

// ErrNestedKeyExpired makes a dead letter of a message whose method could repeat a nested call.
const ErrNestedKeyExpired = actor.Error("deliver: the message has failed and has been due for longer than KeyTTL, so a call that its method makes with a key from Ctx.Key could take effect twice; check whether that call has succeeded, because a retry makes it again")

// KeepsKeys reports whether the store keeps the keys of stored messages. s may be nil.
func (s *Service) KeepsKeys() bool { return s != nil && s.optional.Capabilities.KeepsKeys }

// StoredTTL returns the lifetime in the store of a key that senders may repeat for ttl. s may be nil.
func (s *Service) StoredTTL(ttl time.Duration) time.Duration {
	wait := results.KeyGrace
	if s != nil && !s.KeepsKeys() {
		wait += ttl
	}
	return max(ttl, ttl+wait) // the sum may overflow
}

// MayOutliveKey reports whether the result of the message's key may have expired since it was sent.
func (d *Delivery) MayOutliveKey(ttl time.Duration) bool {
	kept := d.Key != "" && d.round.queue.service.KeepsKeys()
	return !kept && d.Reminder == "" && d.Sent < now()-ttl.Microseconds()
}

// CheckKeyAge is called if no result exists for a message's key. It returns ErrOutlivedKey if one may have expired.
// It only warns if the sender has chosen the delay, or if the key is inside the data, where the store cannot see it.
// It also warns if the store keeps traces, because release 0.7.0 has stored none.
func (d *Delivery) CheckKeyAge(ttl time.Duration) error {
	s, oldest := d.round.queue.service, now()-ttl.Microseconds()
	switch {
	case !d.MayOutliveKey(ttl):
		return nil
	case d.Due < oldest && d.Key != "" && !s.optional.Capabilities.KeepsTraces:
		return ErrOutlivedKey
	}
	s.warnings.Warn("durable message is older than KeyTTL; applying it although it may be a repeat", d.Type,
		slog.String("entity", printable.ID(d.Entity)), slog.Time("sent", time.UnixMicro(d.Sent)))
	return nil
}

// sentOnRetry returns the time from which a retried dead letter counts as waiting. If its key can expire, it keeps its
// age, unless its error has told the operator of the risk.
func (s *Service) sentOnRetry(dead *driver.Message) int64 {
	if dead.Key == "" || s.KeepsKeys() || LastError(dead) == ErrOutlivedKey.Error() {
		return now()
	}
	return dead.Sent
}

func hasAmbiguousKey(dead *driver.Message) bool { return LastError(dead) == ErrAmbiguousKey.Error() }

// resentPrefix begins the key of a message that [Service.resend] has stored.
const resentPrefix = "troupe.retry:"

// IsResent reports whether an operator has decided that the message is no repeat, which has given it a key of its own.
func (d *Delivery) IsResent() bool { return strings.HasPrefix(d.Key, resentPrefix) }

// resend stores a dead letter with an ambiguous key as a new message, because an operator has decided that it is no
// repeat. Its key and its batch are named after the letter, so it applies once even if an interrupted retry is repeated.
func (s *Service) resend(ctx context.Context, dead *driver.Message) error {
	name := fmt.Sprintf(resentPrefix+"%d-%d", dead.ID, dead.Sent)
	m := driver.Message{Key: name, Type: dead.Type, Entity: dead.Entity, Sent: now(), Metadata: dead.Metadata, Data: dead.Data}
	StampKeyTimes(&m, 0)
	return s.db.Enqueue(ctx, driver.MessageBatch{
		TypeID: driver.TypeID{Cluster: s.cluster, Type: m.Type}, Writer: name, Number: 1,
		Limit: unlimited, Messages: []driver.Message{m},
	})
}

// SavedResult returns the copy of a result that release 0.7.0 has stored in the message, or the zero Result.
func (d *Delivery) SavedResult(key string) driver.Result {
	saved := d.Note().Results
	if saved == "" { // decoding allocates
		return driver.Result{}
	}
	var all []driver.Result
	_ = json.Unmarshal([]byte(saved), &all) // an unreadable copy counts as none
	for _, r := range all {
		if r.Key == key {
			return r
		}
	}
	return driver.Result{}
}
