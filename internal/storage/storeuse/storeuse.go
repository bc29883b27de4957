// Package storeuse records whether a node has stored work, which needs the database of the other
// members. Nodes without any can form a cluster although each has its own store.
package storeuse

import (
	"errors"
	"sync/atomic"
)

var errNotShared = errors.New("this node uses another database than the cluster, so it cannot have stored state: give all nodes one database")

// A Use leaves the state undecided at most once.
type Use struct{ state atomic.Int32 }

const (
	undecided = iota
	needed
	waived
)

type componentKey struct{}

// Of returns the Use of a node. One without components is in no cluster.
func Of(node any) *Use {
	n, ok := node.(interface{ Component(any, func() any) any })
	if !ok {
		return new(Use)
	}
	return n.Component(componentKey{}, func() any { return new(Use) }).(*Use)
}

// Need declares stored work. It fails after Waive.
func (u *Use) Need() error {
	u.state.CompareAndSwap(undecided, needed)
	if !u.Needed() {
		return errNotShared
	}
	return nil
}

// Needed reports whether the node has stored work.
func (u *Use) Needed() bool { return u.state.Load() == needed }

// Waive rules out stored work, so that the node can join members with another database. It reports
// false after Need.
func (u *Use) Waive() bool {
	u.state.CompareAndSwap(undecided, waived)
	return !u.Needed()
}
