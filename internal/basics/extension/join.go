package extension

// A Joiner makes the declaration that embeds it an entity.Joinable, without an exported method. H is entity.Host, and S
// is entity.Sharding.
type Joiner[H, S any] interface {
	joinTo(host H, sharding S) error
}

// A JoinFunc implements [Joiner] through a pointer, which keeps declarations comparable.
type JoinFunc[H, S any] func(host H, sharding S) error

func (f *JoinFunc[H, S]) joinTo(host H, sharding S) error { return (*f)(host, sharding) }

// Join joins a declaration to a node or a sandbox.
func Join[H, S any](j Joiner[H, S], host H, sharding S) error { return j.joinTo(host, sharding) }
