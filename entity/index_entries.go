package entity

import (
	"errors"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store/driver"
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
	case before.entries == nil:
		return nil
	case !before.existed:
		seq := tx.CommitSeq()
		if seq == c.before {
			return nil
		}
	}
	changes, err := indexes.Commands.Changes(id, before.entries, c.of.entity.State(), func() bool { return tx.CommitSeq() != c.before })
	if err != nil {
		seq := tx.CommitSeq()
		if seq == c.before { // it stores nothing
			return nil
		}
		return err
	}
	if len(changes) == 0 {
		return nil
	}
	claim := index.Claim{ID: id, Before: before.entries, InTransaction: c.call.scope != nil, Commit: committerAt(c.of, c.before)}
	if c.call.message.reply != (actor.Reply[[]byte]{}) || inbox.Current(c.call.actor) != nil {
		claim.Deadline = c.call.deadline
	}
	err = indexes.Commands.Admit(c.call.actor, claim, changes)
	if errors.Is(err, index.ErrDraining) {
		c.of.entity.Withdraw(err)
	}
	tx.SetEntries(changes, func(keys []driver.UniqueKey) error { return indexes.Commands.Refused(id, keys) })
	return err
}

func committerAt(e *incarnation, seq int64) index.Committer {
	return func(entries []driver.IndexEntries) error { return e.entity.CommitEntries(seq, entries) }
}

// mendEntries follows a load.
func mendEntries(e *incarnation, a *actor.Ctx[Message]) error {
	commands, state := e.host.indexes.Commands, e.existingState()
	if commands == nil || state == nil {
		return nil
	}
	seq, _ := e.entity.Seq()
	return commands.Mend(a, a.Name(), commands.Baseline(a.Name(), state), committerAt(e, seq))
}
