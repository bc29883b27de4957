// Package optional resolves the optional interfaces of a node's store once, when the node starts.
package optional

import "github.com/troupe-go/troupe/store"

// Interfaces has a store as each of its optional interfaces. A field is nil if the store does not implement
// it. All others hold the same value as Store, so no call bypasses a wrapper. The fields never change.
type Interfaces struct {
	node  Node
	Store store.Store

	Arbiter        store.Arbiter
	BacklogCounter store.BacklogCounter
	Confirmer      store.Confirmer
	FeedLocator    store.FeedLocator
	Isolator       store.Isolator
	Vacuumed       store.Vacuumed
	Witness        store.Witness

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
	all.Arbiter, _ = db.(store.Arbiter)
	all.BacklogCounter, _ = db.(store.BacklogCounter)
	all.Confirmer, _ = db.(store.Confirmer)
	all.FeedLocator, _ = db.(store.FeedLocator)
	all.Isolator, _ = db.(store.Isolator)
	all.Vacuumed, _ = db.(store.Vacuumed)
	all.Witness, _ = db.(store.Witness)
	if d, ok := db.(interface{ deferredFeeds() DeferredFeeds }); ok {
		all.DeferredFeeds = d.deferredFeeds()
	}
	return all
}
