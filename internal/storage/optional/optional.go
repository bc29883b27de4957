// Package optional resolves the capabilities and the optional interfaces of a node's store once, when the node starts.
package optional

import (
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Interfaces has a store as each of its optional interfaces. A field is nil if the store does not implement
// it. All others hold the same value as Store, so no call bypasses a wrapper. The fields never change.
type Interfaces struct {
	node  Node
	Store store.Store

	Capabilities driver.Capabilities // zero if Store is nil

	Arbiter        driver.Arbiter
	BacklogCounter driver.BacklogCounter
	Confirmer      driver.Confirmer
	FeedLocator    driver.FeedLocator
	InboxChecker   driver.InboxChecker
	Isolator       driver.Isolator
	Vacuumed       driver.Vacuumed
	Witness        driver.Witness

	DeferredFeeds DeferredFeeds // a part of the store, unlike the others
}

// A Node has a store, which may be nil.
type Node interface{ Store() store.Store }

type components interface {
	Component(key any, create func() any) any
}

type componentKey struct{}

// Attach resolves the interfaces of a new node, which must be a pointer and must keep its store.
func Attach(n Node) {
	n.(components).Component(componentKey{}, func() any { return resolve(n) })
}

// Of returns the interfaces of a node's store. An application's own type may embed a node and replace its
// store. It shares that node's components, so its interfaces are resolved at each call.
func Of(n Node) *Interfaces {
	if all, ok := n.(components); ok {
		attached := all.Component(componentKey{}, func() any { return new(Interfaces) }).(*Interfaces)
		if attached.node == n {
			return attached
		}
	}
	return resolve(n)
}

func resolve(n Node) *Interfaces {
	db := n.Store()
	all := &Interfaces{node: n, Store: db}
	if db != nil {
		all.Capabilities = db.Capabilities()
	}
	all.Arbiter, _ = db.(driver.Arbiter)
	all.BacklogCounter, _ = db.(driver.BacklogCounter)
	all.Confirmer, _ = db.(driver.Confirmer)
	all.FeedLocator, _ = db.(driver.FeedLocator)
	all.InboxChecker, _ = db.(driver.InboxChecker)
	all.Isolator, _ = db.(driver.Isolator)
	all.Vacuumed, _ = db.(driver.Vacuumed)
	all.Witness, _ = db.(driver.Witness)
	if d, ok := db.(interface{ deferredFeeds() DeferredFeeds }); ok {
		all.DeferredFeeds = d.deferredFeeds()
	}
	return all
}
