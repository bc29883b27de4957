package dispatch

import (
	"errors"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store/driver"
)

// An indexBaseline has an entity's index entries before a method. The commit writes only the
// difference.
type indexBaseline struct {
	existed bool           // the entity was not missing
	entries index.Baseline // nil if the type has no index
}

// noteEntries is the hook before each method.
func (c *command) noteEntries() error {
	if commands := c.host().indexes.Commands; commands != nil {
		state := c.of.existingState()
		c.entries = indexBaseline{state != nil, commands.Baseline(c.call.Actor.Name(), state)}
	}
	return nil
}

// addEntries is the hook after each method. It adds the entries that the method has changed to its
// write. A missing entity has no entries until a method stores something, even if its zero state
// would have keys.
func (c *command) addEntries(tx *engine.Tx, err error) error {
	indexes, id, before := c.host().indexes, c.call.Actor.Name(), c.entries
	switch {
	case err != nil:
		return err
	case c.call.Deleted:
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
	claim := index.Claim{ID: id, Before: before.entries, InTransaction: c.call.Scope != nil, Commit: c.of.committerAt(c.before)}
	if !c.call.IsOneWay() || inbox.Current(c.call.Actor) != nil {
		claim.Deadline = c.call.EndsAt
	}
	err = indexes.Commands.Admit(c.call.Actor, claim, changes)
	if errors.Is(err, index.ErrDraining) {
		c.of.entity.Withdraw(err)
	}
	tx.SetEntries(changes, func(keys []driver.UniqueKey) error { return indexes.Commands.Refused(id, keys) })
	return err
}

// committerAt returns a function that commits entries on their own, if the entity is still at a
// sequence number.
func (e *incarnation) committerAt(seq int64) index.Committer {
	return func(entries []driver.IndexEntries) error { return e.entity.CommitEntries(seq, entries) }
}

// mendEntries follows a load. It replaces stored entries that differ from those which this build
// computes.
func (e *incarnation) mendEntries(a *actor.Ctx[message.Message]) error {
	commands, state := e.host.indexes.Commands, e.existingState()
	if commands == nil || state == nil {
		return nil
	}
	seq, _ := e.entity.Seq()
	return commands.Mend(a, a.Name(), commands.Baseline(a.Name(), state), e.committerAt(seq))
}

// rewriteEntries answers the call with which the build of an index has an entity write its entries.
// It changes neither the state nor the time of expiry.
func (c *command) rewriteEntries() error {
	e := c.of
	c.bare = true
	return c.handleAs(engine.Command{}, func(_ any, call *running.Call) ([]byte, error) {
		commands := e.host.indexes.Commands
		if commands == nil {
			return nil, callerr.UnknownMethod(e.host.Name, message.IndexMethod)
		}
		entries, reason, err := commands.Rewrite(call.Actor, string(call.Message.Arg), call.Actor.Name(), e.existingState())
		if err != nil {
			return nil, engine.Unrecorded{Err: err}
		}
		call.Tx.Repeatable()
		call.Tx.SetEntries([]driver.IndexEntries{entries}, index.Duplicate)
		return []byte(reason), nil
	})
}

// wokenByBuild returns the behavior of an entity that a build has started. Unless another message
// arrives, it stops again and is never activated, so that a build does not fill the node's memory.
func (e *incarnation) wokenByBuild() actor.Behavior[message.Message] {
	return func(a *actor.Ctx[message.Message], m message.Message) error {
		if message.ProbeOf(&m) != nil {
			return errNoLoan
		}
		switch {
		case m.Method != message.IndexMethod && e.host.needsLive(a):
			return e.newLive(a).become(m)
		case m.Method != message.IndexMethod:
			a.Become(e.handle)
			return e.handle(a, m)
		}
		err := e.handle(a, m)
		failure := e.entity.Sync() // which the entity reports itself
		if err == nil && failure == nil && !hasQueued(a, nil) {
			a.Stop()
		}
		return err
	}
}
