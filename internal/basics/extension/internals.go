package extension

// InternalsKey is the key under which each entity.Ctx, also a zero one, has what its package offers to
// Troupe's other packages. That adds nothing to their API, and needs no variable.
type InternalsKey struct{}

// Of returns those internals as one of the interfaces that they implement.
func Of[T any](c Values) T { return c.Value(InternalsKey{}).(T) }

// Mail is the part of them that needs the entity.Ctx of a durable method.
type Mail interface {
	// Post adds an entity.Message to the commit. Unlike entity.SendEncoded, it returns the error that has failed the commit.
	Post(typ, id string, message any) error
}
