package entity

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Joinable is a *[Type], a *[Stream], a *[Limit], a *workflow.Workflow, or the result of [Task.Using].
type Joinable interface {
	// joins takes no arguments, because each generic declaration gets a wrapper that would copy them.
	joins() joinFunc
}

// joiner lets a declaration embed a Joinable without an exported field.
type joiner = Joinable

// A joinFunc implements [Joinable] through a pointer, which keeps declarations comparable.
type joinFunc func(Host, Sharding) error

func (f *joinFunc) joins() joinFunc { return *f }

// Join registers declarations on a *troupe.Node or a *[Sandbox], in order, as their own Join or In
// would. A Sandbox uses only the Idle and Remember of the sharding. The error names each declaration that has failed; the
// others stay joined.
//
// With the returned context, [Type.From] and workflow.Workflow.From return the clients, and [Get]
// the provided values.
func Join(ctx context.Context, to Host, sharding Sharding, declarations ...Joinable) (context.Context, error) {
	node, _ := to.(*troupe.Node)
	sandbox, _ := to.(*Sandbox)
	if node == nil && sandbox == nil {
		return ctx, fmt.Errorf("entity: Join needs a *troupe.Node or a *Sandbox that is not nil, and got a %T; of an app.Node, pass its field Node", to)
	}
	failures := make([]error, len(declarations))
	for i, d := range declarations {
		if isDeclared(d) {
			failures[i] = d.joins()(to, sharding)
		} else {
			failures[i] = fmt.Errorf("entity: declaration %d of Join is nil or empty", i+1)
		}
	}
	return context.WithValue(ctx, work.ComponentsKey{}, to.Component), errors.Join(failures...)
}

func isDeclared(d Joinable) bool {
	v := reflect.Indirect(reflect.ValueOf(d))
	return v.IsValid() && !v.IsZero()
}

// newJoiner takes a declaration's functions that join a node and a sandbox.
func newJoiner(onNode func(*troupe.Node, []Sharding) error, inSandbox func(*Sandbox) error) joiner {
	return new(joinFunc(func(host Host, sharding Sharding) error {
		if s, ok := host.(*Sandbox); ok {
			return inSandbox(s)
		}
		return onNode(host.(*troupe.Node), []Sharding{sharding})
	}))
}

//go:noinline
func streamJoiner(kind streamCore) joiner { return newJoiner(kind.join, kind.in) }

//go:noinline
func taskJoiner(kind taskCore, f taskFunc) joiner {
	onNode := func(n *troupe.Node, sharding []Sharding) error { return kind.join(n, f, sharding) }
	return newJoiner(onNode, func(s *Sandbox) error { return kind.in(s, f) })
}
