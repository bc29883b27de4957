package driver

import "time"

// A Result is the stored outcome of a command. An entity looks it up before it runs a command that may be a repeat, and
// answers a repeat from it.
//
// The result of a command with an idempotency key has the Key "key:", followed by the store.EntityKey of that key. A store
// treats every Key as an opaque name, except as [Capabilities] and [CommitKey] describe.
type Result struct {
	Key  string
	Data []byte
	// TTL is how long the store must keep a result that is being written. Reads leave it 0.
	TTL time.Duration
	// Expiry is the end of that TTL in Unix microseconds. A store with [Capabilities.KeepsKeys] sets it when it reads the
	// result of an idempotency key, and it stays the same however long the store keeps the result. With it the entity tells a
	// repeat from a new use of an expired key. If it is 0, every command with the key is a repeat until the result is deleted.
	// Writes leave it 0.
	Expiry int64 `cbor:",omitempty" json:",omitempty"`
	// Renews makes a written result replace the stored one with its Key, together with that one's Expiry. It is set only for a
	// store with [Capabilities.KeepsKeys], when an expired key is used again. Reads leave it false.
	Renews bool `cbor:",omitempty" json:",omitempty"`
}

// A ResultQuery asks [Journal.Results] for the result of one entity with one key.
type ResultQuery struct {
	Entity, Key string
	// TraceAt, if not 0, asks for the result's trace instead, and is set only for a store with [Capabilities.KeepsTraces].
	// It is a time in Unix microseconds. Of the traces whose results had not expired by then, the store returns the one that
	// expires last, as the Data of a Result with this Key. The Expiry of that Result is the one that a store with
	// [Capabilities.KeepsKeys] would report.
	TraceAt int64
}

// A KeyList has the idempotency keys of an entity that is being loaded. An entity that knows all its keys needs no read
// for a command with a new one.
//
// A key that is missing from the list counts as new, so its command would be applied twice. A wrapper of a store that
// changes the keys of results must therefore restore them here, as it does in [Journal.ResultKeys], or else clear
// [Capabilities.ListsKeys].
type KeyList struct {
	// Asked is the [Query.Key] that the store has received. If it is not the one that the entity has sent, a wrapper has
	// changed keys without restoring them, and the entity ignores the list.
	Asked string
	// Keys is what [Journal.ResultKeys] would return after "key:", with the limit [Query.ListKeys].
	Keys []string
}
