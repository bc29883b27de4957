package postgres

// independent finds the attempts that can share a request. The server checks them all against the state before the request,
// so none may depend on what an earlier one changes.
type independent struct {
	cluster string
	users   map[resource]user
}

// A resource is a writer, or an entity or shard of a type.
type resource struct {
	kind      resourceKind
	typ, name string
}

type resourceKind uint8

const (
	aWriter resourceKind = iota
	anEntity
	aShard
)

type user struct {
	attempt *attempt
	changes bool
}

// add reports whether an attempt is independent of all earlier ones.
func (all *independent) add(a *attempt) bool {
	b := a.batch
	fits := b.TypeID().Cluster == all.cluster
	use := func(r resource, changes bool) {
		earlier := all.users[r]
		if earlier.attempt != nil && earlier.attempt != a && (earlier.changes || changes) {
			fits = false
		}
		all.users[r] = user{a, earlier.changes || changes}
	}
	use(resource{kind: aWriter, name: b.Writer}, true)
	for _, shard := range a.unbound {
		use(resource{aShard, shard.tenure.Shard.Type, shard.tenure.Shard.ID}, true)
	}
	for i := range b.Writes {
		w := &b.Writes[i]
		use(resource{anEntity, w.Ownership.Shard.Type, w.Entity}, !w.Empty())
	}
	return fits
}
