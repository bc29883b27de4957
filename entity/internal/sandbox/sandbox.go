// Package sandbox implements entity.Sandbox. It runs the same hosts and clients as a node, but on a
// memory store, and with a map of actors in place of sharding.
//
// An entity starts with its first message. It leaves the map when it has been passivated or has
// failed to start, so that the next message starts it again. A panic only restarts its actor.
//
// The Sandbox's mutex guards that map, the actor system and the dropped messages. No method runs
// under it. The node has a separate mutex for its components.
package sandbox

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/troupe-go/troupe/actor"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// A Sandbox has the entities of all its types.
type Sandbox struct {
	node *node

	mu      sync.Mutex
	system  *actor.System    // Restart replaces it
	sinks   map[string]*sink // of each type's latest declaration
	cells   map[address]*resident
	dropped []DeadLetter // the first maxDropped
}

// An address is the type and the ID of an entity.
type address struct{ typ, id string }

// New returns an empty Sandbox. The caller must call Close.
func New() *Sandbox {
	return &Sandbox{node: newNode(), system: actor.NewSystem(actor.Config{}), sinks: map[string]*sink{}, cells: map[address]*resident{}}
}

// Node returns what stands for a node.
func (s *Sandbox) Node() inbox.Node { return s.node }

// typeName is the rule of package shard. TestASandboxBehavesAsANode keeps them equal.
var typeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// watchWait is how long a poll waits for a change. No request can be lost, so none is repeated.
const watchWait = 365 * 24 * time.Hour

// Join registers a type, in place of any other with its name. Entities that are running keep their
// declaration until they stop. idle is the time until a passivation, or negative for never.
func (s *Sandbox) Join(t *spec.Type, idle time.Duration) (*send.Client, error) {
	if !typeName.MatchString(t.Name) {
		return nil, fmt.Errorf("type name %q: use 1 to 128 letters, digits, - _ and dots, a letter or digit first", t.Name)
	}
	if t.BuiltIn { // no application could notice their passivation
		idle = -1
	}
	ownership := driver.Ownership{Shard: driver.Shard{Cluster: s.node.Name(), Type: t.Name, ID: "0"}, Epoch: driver.Epoch{Term: 1}}
	h, err := hosting.Open(t, s.node, hosting.Options{
		PassivateAfter: idle, WatchWait: watchWait, ChecksDrift: !t.BuiltIn, OnDrop: s.addDropped,
		OwnerOf: func(*actor.Ctx[message.Message]) (driver.Owner, error) {
			return engine.FixedOwner(s.node.db, ownership), nil
		},
	})
	if err != nil {
		return nil, err
	}
	defer h.Release()
	entities := &sink{s, h, idle}
	s.mu.Lock()
	s.sinks[t.Name] = entities
	s.mu.Unlock()
	ref := func(id string) actor.Ref[message.Message] { return actor.NewRef[message.Message](entities, id) }
	return h.Publish(&send.Route{Type: t, Ref: ref}, entities, 0)
}

// A DeadLetter has the fields of entity.DeadLetter.
type DeadLetter struct {
	To       string // type/ID
	Method   string
	Attempts int
	Error    string
}

// maxDropped bounds the memory of a test whose ticker keeps failing.
const maxDropped = 10_000

func (s *Sandbox) addDropped(to string, m message.Message, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.dropped) < maxDropped {
		s.dropped = append(s.dropped, DeadLetter{to, m.MessageName(), 1, err.Error()})
	}
}

// DeadLetters returns the stored messages that were given up, and then the plain ones whose method
// has failed.
func (s *Sandbox) DeadLetters() (all []DeadLetter) {
	for after := int64(0); ; {
		page, _ := s.node.db.DeadLetters(context.Background(), s.node.Name(), after, driver.MaxPage) // fails only on bad arguments
		if len(page) == 0 {
			break
		}
		for _, dead := range page {
			m, _ := message.Protocol.Decode(dead.Data, nil) // without a method, the letter still shows its error
			all, after = append(all, DeadLetter{dead.Type + "/" + printable.ID(dead.Entity), m.MessageName(), dead.Attempts, inbox.LastError(&dead)}), dead.ID
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(all, s.dropped...)
}

// Restart stops all entities, and discards their queued messages. The store and the node's services
// stay.
func (s *Sandbox) Restart() {
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.system = actor.NewSystem(actor.Config{})
	clear(s.cells)
}

// Close stops all entities, and then the node's services. Call it once.
func (s *Sandbox) Close() {
	s.stop()
	close(s.node.done)
}

// stop waits for the actors without the mutex, because an actor that ends takes it.
func (s *Sandbox) stop() {
	s.mu.Lock()
	system := s.system
	s.mu.Unlock()
	_ = system.Stop(context.Background()) // fails only when its context ends
}
