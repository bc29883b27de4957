package extension

// A Joiner makes the declaration that embeds it an entity.Joinable, without an exported method.
type Joiner interface {
	joinTo(host, sharding any) error
}

type joinFunc func(host, sharding any) error

func (f *joinFunc) joinTo(host, sharding any) error { return (*f)(host, sharding) }

// JoinerOf takes a function that gets a node or a sandbox.
func JoinerOf(f func(host, sharding any) error) Joiner { return new(joinFunc(f)) }

// NewJoiner takes a declaration's functions that join a node N with a sharding S, and a sandbox B.
func NewJoiner[N, S, B any](onNode func(N, []S) error, inSandbox func(B) error) Joiner {
	return new(joinFunc(func(host, sharding any) error {
		if node, ok := host.(N); ok {
			return onNode(node, []S{sharding.(S)})
		}
		return inSandbox(host.(B))
	}))
}

// NewClientJoiner is NewJoiner for functions that also return a client.
func NewClientJoiner[N, S, B, C any](onNode func(N, []S) (C, error), inSandbox func(B) (C, error)) Joiner {
	return NewJoiner(func(node N, sharding []S) error {
		_, err := onNode(node, sharding)
		return err
	}, func(sandbox B) error {
		_, err := inSandbox(sandbox)
		return err
	})
}

// Join joins a declaration to a node or a sandbox.
func Join(j Joiner, host, sharding any) error { return j.joinTo(host, sharding) }
