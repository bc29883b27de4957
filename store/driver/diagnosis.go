package driver

import "time"

// A Diagnoser is a store.Store that can tell what is wrong with its database. A node shows that in /why.
type Diagnoser interface {
	// Problems returns the current problems. It must not block.
	Problems() []Problem
}

// A Problem is a state of the database that an operator should know.
type Problem struct {
	// Outage means that no write succeeds. Otherwise the problem is an unfinished migration, or a wrong privilege.
	Outage bool
	Why    string // what is wrong
	Act    string // what to do; empty if it ends by itself
	Since  time.Time
}
