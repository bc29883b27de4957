package marker

import "time"

const (
	// KeyPrefix begins the key of a result that belongs to an idempotency key.
	KeyPrefix = "key:"
	// NoKey is the key of a load that only lists keys. No result has it, because store.EntityKey closes its quotes. It has
	// several kinds of character, so that a wrapper that encodes or escapes keys changes it too; see driver.KeyList.
	NoKey = KeyPrefix + `"No key/0`

	// KeyGrace is the part of a result's TTL that follows the lifetime of its key. It lets a repeat that is sent at
	// the last moment reach the store before the result expires.
	KeyGrace = 30 * time.Second
)

// The trace of a reply is this range of its stored form: the command's hash, and a byte that is 1 for an error. See
// driver.Capabilities.KeepsTraces.
const (
	TraceFrom = 4
	TraceTo   = 21
)
