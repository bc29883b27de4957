package entity

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Joinable is a *[Type], a *[Stream], a *[Limit], a *workflow.Workflow, a *gateway.API, or the
// result of [Task.Using] or projection.Of.
type Joinable interface {
	// joins takes no arguments, because each generic declaration gets a wrapper that would copy them.
	joins() (join joinFunc, afterTypes bool)
}

// joiner lets a declaration embed a Joinable without an exported field.
type joiner = Joinable

// A joinFunc implements [Joinable] through a pointer, which keeps declarations comparable.
type joinFunc func(Host, Sharding) error

func (f *joinFunc) joins() (joinFunc, bool) { return *f, false }

// A lateJoinFunc is a joinFunc that needs the clients of the other declarations.
type lateJoinFunc joinFunc

func (f *lateJoinFunc) joins() (joinFunc, bool) { return joinFunc(*f), true }

// Join registers declarations on a *troupe.Node or a *[Sandbox], in order, as their own Join or In
// would. Projections and APIs come last, wherever they are listed. A Sandbox uses only the Idle and
// Remember of the sharding. The error names each declaration that has failed; the others stay joined.
//
// The returned context carries the node, so calls can name a declaration as their [Target], and [Get]
// returns the provided values.
func Join(ctx context.Context, to Host, sharding Sharding, declarations ...Joinable) (context.Context, error) {
	node, _ := to.(*troupe.Node)
	sandbox, _ := to.(*Sandbox)
	if node == nil && sandbox == nil {
		return ctx, fmt.Errorf("entity: Join needs a *troupe.Node or a *Sandbox that is not nil, and got a %T; of an app.Node, pass its field Node", to)
	}
	failures := make([]error, len(declarations))
	for _, late := range []bool{false, true} {
		for i, d := range declarations {
			if !isDeclared(d) {
				failures[i] = fmt.Errorf("entity: declaration %d of Join is nil or empty", i+1)
			} else if join, afterTypes := d.joins(); afterTypes == late {
				failures[i] = join(to, sharding)
			}
		}
	}
	return work.WithComponents(ctx, to.Component), errors.Join(failures...)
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
