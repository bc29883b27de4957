package persist

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// A Command identifies the message being handled. With the zero Command, only redeliveries are
// deduplicated.
type Command struct {
	// Key is the caller's idempotency key. Its scope is one entity. The default for a durable
	// message is its deliver.Key.
	Key string
	// Name and Payload must be the same whenever Key is, or the reply is [ErrKeyReused]. If both
	// are unset, a durable message is compared as a whole.
	Name    string
	Payload []byte
	// Transient marks a message that must not outlive this incarnation, such as a timer's.
	Transient bool
}

// Result keys are stored. Those of idempotency keys sort last.
const (
	deliveryPrefix = "delivery:"
	keyPrefix      = "key:"
)

// deliveryTTL is how long a redelivery is recognized. It is well above the default of
// shard.Type.DeliverWithin.
const deliveryTTL = time.Hour

// identify returns the key of the command's result, if any, and whether one may exist already.
func (c Command) identify(ctx context.Context) (key string, check bool) {
	if c.Key != "" {
		return keyPrefix + store.EntityKey(c.Key), true
	}
	id, repeat, ok := shard.InHand(ctx)
	if !ok {
		return "", false
	}
	return fmt.Sprintf("%s%s/%x/%d", deliveryPrefix, id.Sender.Address, uint64(id.Sender.UID), id.Number), repeat
}

// A stored result is a CRC-32C of the rest, the command's fingerprint, a byte that is 1 for an
// error, and the reply or error.
const (
	fingerprintSize = 16
	resultHeader    = crc32.Size + fingerprintSize + 1
)

func (c Command) fingerprint() (sum [sha256.Size]byte) {
	if c.Key == "" {
		return sum
	}
	return sha256.Sum256(append(append([]byte(c.Name), 0), c.Payload...))
}

func (c Command) encodeResult(reply []byte, err error) []byte {
	sum := c.fingerprint()
	data := append(make([]byte, crc32.Size, resultHeader+len(reply)), sum[:fingerprintSize]...)
	if err != nil {
		data = wire.AppendError(append(data, 1), err)
	} else {
		data = append(append(data, 0), reply...)
	}
	binary.BigEndian.PutUint32(data, crc32.Checksum(data[crc32.Size:], castagnoli))
	return data
}

func (c Command) decodeResult(data []byte) ([]byte, error) {
	switch sum := c.fingerprint(); {
	case len(data) < resultHeader || binary.BigEndian.Uint32(data) != crc32.Checksum(data[crc32.Size:], castagnoli):
		return nil, fmt.Errorf("%w: the command was handled before, but its stored reply is damaged", ErrUnreadable)
	case !bytes.HasPrefix(data[crc32.Size:], sum[:fingerprintSize]):
		return nil, fmt.Errorf("%w: %.80q", ErrKeyReused, c.Key)
	case data[resultHeader-1] != 0:
		return nil, wire.DecodeError(data[resultHeader:])
	}
	return data[resultHeader:], nil
}

// ErrTemporary, wrapped in a handler's error, keeps that error from being stored under the
// command's key. A retry then runs the handler again.
const ErrTemporary = actor.Error("temporary failure")

// temporary reports whether a handler failed on a timeout, an unanswered ask or a full backlog.
// Such an error is not stored, so that a retry with the same key runs the handler again.
func temporary(err error) bool {
	var ask *actor.AskError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, store.ErrUnknown) || errors.Is(err, ErrTemporary) || errors.Is(err, store.ErrBacklog) ||
		errors.As(err, &ask)
}

// A keyFilter has the hashes of all of an entity's idempotency keys, so that a new key needs no
// read. Only entities that receive many keys have one.
type keyFilter struct {
	hashes  map[uint32]struct{} // nil unless complete
	lookups int                 // made without hashes
}

const (
	filterAfter   = 8
	maxFilterKeys = 1 << 18
)

func (f *keyFilter) due() bool { return f.hashes == nil && f.lookups%maxFilterKeys == filterAfter }

// load reads the stored keys. If that fails or they are too many, lookups continue.
func (f *keyFilter) load(s *stream) {
	var keys []string
	err := s.request(func(ctx context.Context) (err error) {
		keys, err = s.db.ResultKeys(ctx, s.ring, s.entity, keyPrefix, maxFilterKeys)
		return err
	})
	if f.lookups++; err == nil && len(keys) < maxFilterKeys {
		f.hashes = make(map[uint32]struct{}, len(keys))
		for _, key := range keys {
			f.add(s.seed, key)
		}
	}
}

// add records a key and reports whether it is certainly new.
func (f *keyFilter) add(seed maphash.Seed, key string) bool {
	before := len(f.hashes)
	if f.hashes == nil || before >= maxFilterKeys {
		f.hashes = nil
		f.lookups++
		return false
	}
	f.hashes[uint32(maphash.String(seed, key))] = struct{}{}
	return len(f.hashes) > before
}
