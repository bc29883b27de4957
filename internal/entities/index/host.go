package index

import (
	"context"
	"errors"
	"log/slog"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
)

// A Host has the indexes of one durable type on one node. The type may declare none.
type Host struct {
	Guard    *Guard
	Commands *Commands // nil without a declared index

	node    engine.Node
	readers []*Reader
	stop    context.CancelFunc
}

// NewHost does not use the store.
func NewHost(n engine.Node, typ string, declared []*Definition) (*Host, error) {
	ring := driver.TypeID{Cluster: n.Name(), Type: typ}
	records := newCatalog(n.Store(), ring)
	h := &Host{node: n, Guard: &Guard{catalog: records, declared: declared, turn: make(chan struct{}, 1)}}
	db := n.Store()
	if len(declared) == 0 {
		return h, nil
	}
	h.Commands = newCommands(db, ring, declared)
	cursors := &Cursors{catalog: newCatalog(n.Store(), driver.TypeID{Cluster: n.Name(), Type: "troupe.cursors"})}
	for _, d := range declared {
		if err := errors.Join(checkSecret(d), checkClearKeys(d)); err != nil {
			return nil, err
		}
		log := n.Log().With(slog.String("type", typ), slog.String("index", d.Name))
		b := &builder{of: d, catalog: records, log: log, woken: make(chan struct{}, 1), moved: make(chan struct{}, 1)}
		b.pass = pass{db: db, ring: ring, of: d, commands: h.Commands}
		b.publish(observation{progress: progress{Since: time.Now()}})
		h.readers = append(h.readers, &Reader{d, db, ring, b, cursors})
	}
	h.Commands.readers = h.readers
	return h, nil
}

// Start runs the builders until the node ends, or a sandbox declares the type again. region is nil in a sandbox.
func (h *Host) Start(in components, region shard.Region, entities Entities) {
	ctx, cancel := context.WithCancel(context.Background())
	h.stop = cancel
	nodes := alone()
	if n, ok := h.node.(*troupe.Node); ok && len(h.readers) > 0 {
		nodes = follow(n, region, h.wake)
	}
	for _, r := range h.readers {
		r.builder.members, h.Commands.entities = nodes, entities
	}
	earlier, replaced := hostsOf(in).Swap(h.Guard.catalog.tenure.Shard.ID, h)
	if replaced {
		earlier.(*Host).stop()
	}
	if len(h.readers) == 0 {
		return
	}
	for _, r := range h.readers {
		observe.Of(h.node).Reporters.Add(r.builder.waits)
		go r.builder.run(ctx)
	}
	go func() {
		<-h.node.Done()
		cancel()
	}()
}

func (h *Host) wake() {
	for _, r := range h.readers {
		wake.Signal(r.builder.moved)
	}
}

// Reader returns nil unless the host, which may be nil, declares the index.
func (h *Host) Reader(name string) *Reader {
	if h == nil {
		return nil
	}
	for _, r := range h.readers {
		if r.Name == name || r.storedName() == name {
			return r
		}
	}
	return nil
}

// components has the signature of troupe.Node.Component.
type components = func(key any, create func() any) any

type hostsKey struct{}

// hostsOf maps the name of a type to its *Host.
func hostsOf(in components) *syncmap.Map {
	return in(hostsKey{}, func() any { return new(syncmap.Map) }).(*syncmap.Map)
}

// HostOf returns nil unless the node has joined the type.
func HostOf(in components, typ string) *Host {
	found, _ := hostsOf(in).Load(typ)
	h, _ := found.(*Host)
	return h
}
