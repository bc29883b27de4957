package index

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// compareTimeout limits how long a comparison with the store delays an entity.
const compareTimeout = 2 * time.Second

var errOutdated = errors.New("its stored entries are outdated")

// A Committer stores entries for an entity's committed state, and waits for the outcome.
type Committer = func([]driver.IndexEntries) error

// Rewrite returns all entries of an entity in one index, for a build, and the reason of a failure or "".
func (c *Commands) Rewrite(ctx context.Context, index, id string, state any) (e driver.IndexEntries, reason string, err error) {
	d := find(c.declared, index)
	if d == nil {
		return e, "", fmt.Errorf("its node does not declare index %.80q", index)
	}
	return c.storable(ctx, id, entriesOf(d, id, state))
}

// storable returns the rows for keys that an entity already has. If another entity owns one, they are not unique, so
// that both are found. If the owners cannot be read, the commit decides.
func (c *Commands) storable(ctx context.Context, id string, e computed) (_ driver.IndexEntries, reason string, err error) {
	if codecwait.Is(e.fault) {
		return e.IndexEntries, "", e.fault
	}
	if owner := c.otherOwner(ctx, id, e.IndexEntries); owner != "" {
		e.Unique, reason = false, conflictReason+printable.ID(idOf(driver.IndexRow{Entity: owner}))
	}
	if e.fault != nil {
		reason = e.fault.Error()
	}
	return e.IndexEntries, reason, nil
}

// otherOwner returns another entity that is known to own one of the keys, or "".
func (c *Commands) otherOwner(ctx context.Context, id string, e driver.IndexEntries) string {
	if !e.Unique || len(e.Keys) == 0 {
		return ""
	}
	owners, _ := c.owners.get(ctx, uniqueKeys(e)...)
	return cmp.Or(slices.DeleteFunc(owners, func(owner string) bool { return owner == store.EntityKey(id) })...)
}

func uniqueKeys(entries ...driver.IndexEntries) []driver.UniqueKey {
	return (&driver.Write{Entries: entries}).UniqueKeys()
}

// Mend compares the entries of an entity's committed state with the stored ones, and replaces those that differ.
// What it cannot read is left to the next load. Its error means that the entity has failed.
func (c *Commands) Mend(ctx context.Context, id string, current Baseline, commit Committer) error {
	reading, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	stored, unread := c.stored.get(reading, store.EntityKey(id))
	for i, r := range c.readers {
		unknown := unread != nil || current[i].Index == ""
		if unknown || current[i].fault == nil && matches(r.Definition, stored[0], current[i].IndexEntries) {
			continue
		}
		e, reason, unavailable := c.storable(ctx, id, current[i])
		if unavailable != nil {
			continue
		}
		if !matches(r.Definition, stored[0], e) {
			err := commit([]driver.IndexEntries{e})
			if errors.Is(err, store.ErrKeyTaken) {
				reason = errOutdated.Error()
			} else if err != nil {
				return err
			}
		}
		otherKeys := !slices.Equal(entriesIn(stored[0], e.Index).Keys, e.Keys) // a value may only be encoded differently
		r.builder.report(id, reason, otherKeys)
	}
	return nil
}

// inspect returns what Rewrite would, from the store alone. It fails if the entity has something to write.
// A commit between its reads does no harm, because that writes whatever it changes.
func (c *Commands) inspect(ctx context.Context, d *Definition, id string) (reason string, err error) {
	state, _, err := c.entities.Peek(ctx, id)
	if engine.IsDamage(err) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	e, reason, err := c.storable(ctx, id, entriesOf(d, id, state))
	if err != nil {
		return "", err
	}
	stored, err := c.stored.get(ctx, store.EntityKey(id))
	if err == nil && !matches(d, stored[0], e) {
		err = errOutdated
	}
	return reason, err
}
