// Package console gives the management API access to the entity types of a node, without their Go
// types. Package entity registers them.
package console

import (
	"context"
	"iter"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A Type is an entity type on one node.
type Type struct {
	Durable bool
	Codec   string
	Methods map[string]Method // by name and alias

	// Call takes and returns encoded values, as Watch does.
	Call func(ctx context.Context, id, method string, arg []byte) ([]byte, error)
	// Watch is entity.ViewOp.Watch.
	Watch func(ctx context.Context, id, view string, arg []byte) iter.Seq2[Update, error]
	// Peek returns a pointer to the stored state of a durable entity; see persist.Journal.Peek.
	Peek func(ctx context.Context, id string) (state any, seq int64, err error)
	// Repairer is nil unless the type is durable.
	Repairer Repairer
	// Tasks is set only under a name from TasksOf.
	Tasks Tasks
	// Message decodes a stored message. arg is nil unless method is declared.
	Message func(data []byte) (method string, arg any)
}

// A Method converts the argument and the result of a method or a view.
type Method struct {
	Name string // not an alias
	View bool
	// Argument encodes the argument that fill stores through a pointer. It is nil for a method that
	// takes the result of a task.
	Argument func(fill func(into any) error) ([]byte, error)
	// DecodeArgument and DecodeResult return pointers.
	DecodeArgument, DecodeResult func([]byte) (any, error)
	ResultFormat                 interface {
		Fields() *structure.Schema
		// Dropped names the fields with data that DecodeResult skips.
		Dropped(data []byte) []string
	}
}

// An Update is an entity.Update with an encoded value.
type Update struct {
	Seq     int64
	Value   []byte
	Deleted bool
}

// Components has the signature of troupe.Node.Component.
type Components = func(key any, create func() any) any

type key struct{}

func types(of Components) *syncmap.Map {
	return of(key{}, func() any { return new(syncmap.Map) }).(*syncmap.Map)
}

// Register adds a type to a node, or replaces it.
func Register(to Components, name string, t *Type) { types(to).Store(name, t) }

// Find returns a node's type of that name, or nil.
func Find(in Components, name string) *Type {
	found, _ := types(in).Load(name)
	t, _ := found.(*Type)
	return t
}

// WithPrefix returns a node's types whose names have a prefix.
func WithPrefix(in Components, prefix string) map[string]*Type {
	found := map[string]*Type{}
	for name, t := range types(in).Range {
		if strings.HasPrefix(name.(string), prefix) {
			found[name.(string)] = t.(*Type)
		}
	}
	return found
}

// StartRun is the one method of a workflow that the management API can call. It takes the input.
const StartRun = "start-run"

// StarterOf returns the name under which the entity type of a workflow registers [StartRun].
func StarterOf(typ string) string { return typ + "/start" }

// Tasks reads and cancels the tasks of one kind. Both methods may return [ErrNoTask].
type Tasks interface {
	Describe(ctx context.Context, id string) (Task, error)
	Cancel(ctx context.Context, id string) error
}

// ErrNoTask means that a task has ended, or is not stored yet.
const ErrNoTask = actor.Error("no such task: it has ended, or its start is still on the way")

// TasksOf returns the name under which a kind of task registers its [Tasks].
func TasksOf(kind string) string { return "task." + kind + "/tasks" }
