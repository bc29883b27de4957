package stream

import "context"

// A lookup finds the Handle of a declaration on the node that a context carries.
type lookup func(context.Context) Handle

// Declared returns the Handle of a declaration, which has a different Owner on each node.
func Declared(find func(context.Context) Handle) Handle { return Handle{new(lookup(find))} }

// From returns the Source that a declaration has on the node of ctx. It returns any other Source unchanged.
func From(ctx context.Context, s Source) Source {
	if s != nil {
		if find, isDeclared := s.owner().(*lookup); isDeclared {
			return (*find)(ctx)
		}
	}
	return s
}
