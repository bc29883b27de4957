package index

import (
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Commands finds the entries that the commands of one type must write. Its methods take a pointer to
// an entity's state, or nil if the entity does not exist.
type Commands struct {
	declared []*Definition
	readers  []*Reader // for each of declared
	entities Entities
	store    store.Store
	ring     driver.TypeID
	owners   lookups[driver.UniqueKey, string]
	stored   lookups[string, []driver.IndexEntries] // by entity
	clashed  atomic.Int64                           // when a command last wanted another entity's key, in Unix nanoseconds
}

// A Baseline has an entity's entries before a command. Those that are zero are unknown, and are all written.
type Baseline []computed

func newCommands(db store.Store, r driver.TypeID, declared []*Definition) *Commands {
	c := &Commands{declared: declared, store: db, ring: r}
	c.owners.open(db, r, db.KeyOwners)
	c.stored.open(db, r, db.EntriesOf)
	return c
}

// Baseline precedes a command.
func (c *Commands) Baseline(id string, state any) Baseline {
	before := make(Baseline, len(c.declared))
	for i, d := range c.declared {
		before[i] = entriesOf(d, id, state)
	}
	return before
}

// Changes returns the entries that a command has changed. A fault that the entity had before is no error. If the
// command stores a state or an event with the application's codec, they include all values: it may have a new key.
func (c *Commands) Changes(id string, before Baseline, state any, stores func() bool) (changes []driver.IndexEntries, err error) {
	reencode := c.declared[0].Random && stores()
	for i, d := range c.declared {
		now := entriesOf(d, id, state)
		if codecwait.Is(now.fault) || !hasAll(before[i].excluded, now.excluded) {
			return nil, fmt.Errorf("%v: %w", d, now.fault)
		}
		if e, changed := change(d, before[i].IndexEntries, now.IndexEntries, reencode); changed {
			changes = append(changes, e)
		}
	}
	return changes, nil
}

// Current returns an entity's entries in one index, by the entity's key. The result is empty if this node does not
// declare the index.
func (c *Commands) Current(index, id string, state any) (map[string]driver.IndexEntries, error) {
	d := find(c.declared, index)
	if d == nil {
		return nil, nil
	}
	o := NewOverlay(d, nil, nil)
	err := o.SetState(id, state)
	return o.changes, err
}

func find(declared []*Definition, name string) *Definition {
	for _, d := range declared {
		if d.storedName() == name {
			return d
		}
	}
	return nil
}
