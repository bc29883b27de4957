package live

import (
	"context"
	"reflect"
)

// A Binder returns what package gateway needs of an *entity.Client and of its type's entity.Operation values; see extension.Of.
type Binder interface {
	Bind(client any, operations []any) (*Binding, error)
}

// A Binding is an entity type on one node, without its Go types. Values are passed as pointers.
type Binding struct {
	Type       string
	Durable    bool
	Operations []Operation // in the order given
	// Connect is [Hub.Connect] for the caller of ctx. Its errors have the outcome entity.NotHandled.
	Connect func(ctx context.Context, id string, pushes []string, ready func()) (*Conn, error)
}

// An Operation is a method, a view or a push.
type Operation struct {
	Name             string
	Argument, Result reflect.Type // a push has only a Result
	Personal         bool         // it is an entity.CallerView

	// Call is nil for a push.
	Call func(ctx context.Context, id string, arg any) (result any, err error)
	// Watch is entity.ViewOp.Watch from the current state, with the zero argument. It is nil unless this is a view.
	Watch func(ctx context.Context, id string, yield func(Update, error) bool)
	// Decode reads [Push.Data], and waits while the codec is unavailable. It is nil unless this is a push.
	Decode func(ctx context.Context, data []byte) (any, error)
}

// SameCaller reports whether two encoded callers have the same name.
func SameCaller(a, b []byte) bool {
	return (&Connection{Caller: a}).name() == (&Connection{Caller: b}).name()
}

// An Update is an entity.Update.
type Update struct {
	Seq     int64
	Value   any
	Deleted bool
}
