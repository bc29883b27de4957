package index

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store"
)

// ErrDuplicate is entity.ErrDuplicate.
const ErrDuplicate = actor.Error("entity: duplicate key")

// Duplicate returns the error of a command that could not get all of these keys. It names no key and no
// entity, because it may reach another user.
func Duplicate(keys []store.UniqueKey) error {
	var names []string
	for _, k := range keys {
		names = append(names, strconv.Quote(k.Index))
	}
	return fmt.Errorf("%w in index %s", ErrDuplicate, strings.Join(slices.Compact(names), " or "))
}

// Commands finds the entries that the commands of one type must write. Its methods take a pointer to
// an entity's state, or nil if the entity does not exist.
type Commands struct {
	declared []*Definition
	lookups  batch.Queue[*lookup]
}

// A Baseline has an entity's entries before a command. Those that could not be computed are zero.
type Baseline []store.IndexEntries

// A lookup asks for the owners of some unique keys.
type lookup struct {
	keys   []store.UniqueKey
	owners []string // nil if the store has failed
}

func newCommands(db store.Indexer, r store.Ring, declared []*Definition) *Commands {
	c := &Commands{declared: declared}
	c.lookups.Overlap = batch.OverlapFor(db)
	c.lookups.Run = func(lookups []*lookup) {
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		var keys []store.UniqueKey
		for _, l := range lookups {
			keys = append(keys, l.keys...)
		}
		owners, err := db.KeyOwners(ctx, r, keys)
		if err != nil {
			return
		}
		for _, l := range lookups {
			l.owners, owners = owners[:len(l.keys)], owners[len(l.keys):]
		}
	}
	return c
}

// Baseline precedes a command.
func (c *Commands) Baseline(id string, state any) Baseline {
	before := make(Baseline, len(c.declared))
	for i, d := range c.declared {
		if e, err := d.entries(id, state); err == nil {
			before[i] = e
		}
	}
	return before
}

// Changes returns the entries that a command has changed.
func (c *Commands) Changes(id string, before Baseline, state any) (changes []store.IndexEntries, err error) {
	for i, d := range c.declared {
		e, err := d.entries(id, state)
		if err != nil {
			return nil, err
		}
		changed := true
		if before[i].Index != "" {
			e, changed = d.change(before[i], e)
		}
		if changed {
			changes = append(changes, e)
		}
	}
	return changes, nil
}

// CheckKeys returns [ErrDuplicate] if a unique key is known to be taken. The commit would find that too, but
// its whole batch would be sent again.
func (c *Commands) CheckKeys(ctx context.Context, id string, changes []store.IndexEntries) error {
	taken, _ := c.taken(ctx, id, changes...)
	if len(taken) > 0 {
		return Duplicate(taken[:1])
	}
	return nil
}

// Rewrite returns all entries of an entity in one index, for a build. It leaves out the unique keys of others,
// and describes that as a conflict. The entity thus gives up its outdated keys, which those others may need.
func (c *Commands) Rewrite(ctx context.Context, index, id string, state any) (e store.IndexEntries, conflict string, err error) {
	d := find(c.declared, index)
	if d == nil {
		return e, "", fmt.Errorf("its node does not declare index %.80q", index)
	}
	e, err = d.entries(id, state)
	if err != nil {
		return e, "", err
	}
	taken, owner := c.taken(ctx, id, e)
	if len(taken) == 0 {
		return e, "", nil
	}
	e.Keys = slices.DeleteFunc(e.Keys, func(key string) bool { return slices.Contains(taken, store.UniqueKey{Index: index, Key: key}) })
	return e, "it has the same key as " + printable.ID(owner), nil
}

// taken returns the unique keys that other entities have, and one of those. If the store fails it returns
// none, and the commit decides.
func (c *Commands) taken(ctx context.Context, id string, entries ...store.IndexEntries) (taken []store.UniqueKey, by string) {
	keys := (&store.Write{Entries: entries}).UniqueKeys()
	if len(keys) == 0 {
		return nil, ""
	}
	l := &lookup{keys: keys}
	err := c.lookups.Do(ctx, l, len(keys)*store.MaxIndexKey)
	if err != nil {
		return nil, ""
	}
	for i, owner := range l.owners {
		if owner != "" && owner != store.EntityKey(id) {
			taken, by = append(taken, keys[i]), owner
		}
	}
	return taken, by
}

func find(declared []*Definition, name string) *Definition {
	for _, d := range declared {
		if d.Name == name {
			return d
		}
	}
	return nil
}
