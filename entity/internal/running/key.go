package running

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// DerivedKeyPrefix begins each derived key, which is an idempotency key from [Ctx.Key].
const DerivedKeyPrefix = "troupe.call:"

// Key derives a key for a nested call from the identity of the method's own call.
func (c Ctx) Key(name string) string {
	c.ReachOutside()
	c.abortIfDirect()
	return derivedKey(c.Site.Name, c.ID(), name, c.identity())
}

// derivedKey must not change between releases, because the callee stores it.
func derivedKey(typ, id, name, identity string) string {
	text := make([]byte, 0, 256) // it usually stays on the stack
	for _, part := range [...]string{typ, id, name} {
		text = strconv.AppendQuote(text, part)
		text = append(text, ' ')
	}
	sum := sha256.Sum256(append(text, identity...))
	key := append(text[:0], DerivedKeyPrefix...)
	return string(hex.AppendEncode(key, sum[:16]))
}

// identity is equal in all runs of a method for one call, and differs between the calls to an
// entity. It must not change between releases, because a repeat may run on the next one.
func (c *Call) identity() string {
	c.mu.Lock() // the method's goroutines may each ask for a key
	defer c.mu.Unlock()
	m, stored := &c.Message, c.Stored
	switch {
	case m.Nonce != 0:
	case c.ResultOf != "": // a result may be delivered before it is stored, when it has no ID yet
		return "result " + string(c.ResultOf)
	case m.Key != "":
		return keyIdentity(m.Key, m.HTTP, 0)
	case stored == nil: // no crash repeats the tick of a timer, or only a part of a transaction
		m.Nonce = message.NewNonce()
	case stored.Key != "":
		// A method that sends itself its own key for later begins a new use of that key, slightly
		// before the callee would forget the last one.
		return keyIdentity(stored.Key, m.HTTP, inbox.KeyTimesOf(stored.Decoded).SendersExpiry)
	case stored.Repeat != "": // its ID may change when a dead letter is retried
		return fmt.Sprintf("occurrence %q %d %d", stored.Reminder, stored.Sent, stored.Scheduled())
	default: // a single reminder, a request, or a message that an older release has stored
		return fmt.Sprintf("stored %d %d", stored.FirstID(), stored.Sent)
	}
	return fmt.Sprintf("nonce %d", m.Nonce)
}

// keyIdentity treats a gateway's key as the same with and without quotes, as the entity does.
func keyIdentity(key string, fromHTTP bool, use int64) string {
	if fromHTTP {
		key = extension.Unquote(key)
	}
	text := append(make([]byte, 0, 128), "key "...)
	text = strconv.AppendQuote(text, key)
	text = append(text, ' ')
	return string(strconv.AppendInt(text, use, 10))
}
