package driver

// An Arbiter is an [Isolator] that has shared markers, and checks [Write.Promises] and [Write.Revoked]. With one, a
// transaction stores one marker instead of one for each entity, and an optimistic view needs no lock.
//
// A shared marker is a result whose key is the [CommitKey] of a name that begins with "*". It belongs
// to the cluster: every entity of every type stores and reads the same result under that key. If a
// transaction has such a name, only one of its writes needs to carry the marker.
type Arbiter interface {
	Isolator
	// Arbitrates is false for a wrapper around a store that is no Arbiter.
	Arbitrates() bool
}

// A Promise is an owner's assurance that some views of an entity still have the same results. The
// owner revokes it by committing the shared marker with its name, in any write under its ownership.
//
// A promise is valid if that marker is absent, Ownership is the shard's latest claim, and the entity's
// sequence number is at least Seq. No revocation or claim may succeed between that check and the
// end of the commit that depends on it.
type Promise struct {
	Name      string
	Ownership Ownership
	Entity    string
	Seq       int64
}
