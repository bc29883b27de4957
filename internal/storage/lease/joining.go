package lease

import "time"

// JoinPrefix starts the name of the lease with which one incarnation of a node proves its database. That name is
// never used again, so a store forgets such a lease once it has been expired for KeepJoins.
const (
	JoinPrefix = "troupe.joining/"
	KeepJoins  = 10 * time.Minute
)
