package entity

import (
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
)

// An indexBaseline has an entity's index entries before a method.
type indexBaseline struct {
	existed bool
	entries index.Baseline // nil if the type has no index
}

func noteEntries(c *command) error {
	if commands := c.of.host.indexes.Commands; commands != nil {
		state := c.of.existingState()
		c.entries = indexBaseline{state != nil, commands.Baseline(c.call.actor.Name(), state)}
	}
	return nil
}

// addEntries adds the entries that a successful method has changed.
func addEntries(c *command, tx *engine.Tx, err error) error {
	indexes, id, before := c.of.host.indexes, c.call.actor.Name(), c.entries
	switch {
	case err != nil:
		return err
	case c.call.deleted:
		tx.SetEntries(indexes.Guard.Removals(), index.Duplicate)
		return nil
	case before.entries == nil || !before.existed && tx.FinalSeq() == c.before:
		return nil
	}
	changes, err := indexes.Commands.Changes(id, before.entries, c.of.entity.State())
	switch {
	case err != nil && tx.FinalSeq() == c.before: // the state was stored before the index, and is not this method's fault
		return nil
	case err != nil || len(changes) == 0:
		return err
	}
	tx.SetEntries(changes, index.Duplicate)
	if c.call.scope != nil { // another entity of the transaction may give up the key
		return nil
	}
	return indexes.Commands.CheckKeys(c.call.actor, id, changes)
}
