package live

import (
	"context"
	"reflect"
)

// A Binding is an entity type on one node, without its Go types. Values are passed as pointers.
type Binding struct {
	Type       string
	Durable    bool
	Admits     bool        // it has an admission function
	Operations []Operation // in the order given
	// Connect is [Hub.Connect] for the caller of ctx. Its errors have the outcome entity.NotHandled, apart from a refusal.
	Connect func(ctx context.Context, id string, o Options) (*Conn, error)
	// Sync is [Hub.Sync].
	Sync func(ctx context.Context, id string) error
}

// An Operation is a method, a view or a push.
type Operation struct {
	Name             string
	Argument, Result reflect.Type // a push has only a Result
	Personal         bool         // it is an entity.CallerView
	Creates          bool         // it may run on a missing entity

	// Call is nil for a push. It waits until the entity lists the connection. Without one, it bypasses the cache of views.
	Call func(ctx context.Context, from *Conn, id string, arg any) (result any, err error)
	// Watch is entity.ViewOp.Watch from the current state, with the zero argument. It is nil unless this is a view.
	Watch func(ctx context.Context, id string, yield func(Update, error) bool)
	// Decode reads [Push.Data], and waits while the codec is unavailable. It is nil unless this is a push.
	Decode func(ctx context.Context, data []byte) (any, error)
}

// NameOf returns the hash of an encoded caller's name, or "" without a caller.
func NameOf(caller []byte) string { return (&Connection{Caller: caller}).name() }

// An Update is an entity.Update.
type Update struct {
	Seq     int64
	Value   any
	Deleted bool
}
