package entity

import (
	"time"

	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

// An Option changes how a type is encoded and stored.
type Option func(*persist.Options)

// Event declares that events of type E are stored under name.
func Event[E any](name string) Option {
	return func(o *persist.Options) { o.Formats = append(o.Formats, persist.Event[E](name)) }
}

// Upcast converts an old event or state, stored under name, to its current type when it is read.
func Upcast[Old, New any](name string, convert func(Old) New) Option {
	return func(o *persist.Options) { o.Formats = append(o.Formats, persist.Upcast(name, convert)) }
}

// StateName names the current version of the state. The default is "state".
func StateName(name string) Option { return func(o *persist.Options) { o.StateName = name } }

// Codec sets the encoding of arguments, results, events and state. The default is [wire.CBOR].
func Codec(c wire.Codec) Option { return func(o *persist.Options) { o.Codec = c } }

// SnapshotEvery sets the number of events between snapshots: 1000 by default, negative for none.
func SnapshotEvery(n int) Option { return func(o *persist.Options) { o.SnapshotEvery = n } }

// KeepEvents makes each snapshot delete all but the last n events. Zero, the default, keeps all.
func KeepEvents(n int) Option { return func(o *persist.Options) { o.KeepEvents = n } }

// KeyTTL sets how long an idempotency key is remembered: 24 h by default, and at least 1 h.
func KeyTTL(d time.Duration) Option { return func(o *persist.Options) { o.KeyTTL = d } }
