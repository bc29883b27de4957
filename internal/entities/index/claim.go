package index

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// readKeysFor is how long commands read their keys first after one was taken. A refusal costs more than a read,
	// because its whole batch is sent again.
	readKeysFor = time.Second
	briefWait   = 200 * time.Millisecond // for a build that is about to end
	replyMargin = 50 * time.Millisecond  // lets a caller learn why its time has run out
	checkEvery  = 500 * time.Millisecond
	mendEvery   = 10 // checks
)

// ErrDraining means that a command must wait on its entity's next host, so that it does not hold up its shard's move.
var ErrDraining = fmt.Errorf("%w: the entity is stopping, and a call waits for the build of an index", engine.ErrTemporary)

// A Claim is a command whose method has succeeded, and that may take unique keys.
type Claim struct {
	ID            string
	Before        Baseline
	InTransaction bool      // so it must not wait long, and another participant may give up a key
	Deadline      time.Time // zero if nobody would repeat the command
	Commit        Committer
}

// Admit returns nil once the commit can decide about the unique keys among a command's changes, which it may modify.
func (c *Commands) Admit(a engine.Actor, claim Claim, changes []driver.IndexEntries) (err error) {
	for i := 0; i < len(changes) && err == nil; i++ {
		e := &changes[i]
		at := slices.Index(c.declared, find(c.declared, e.Index))
		switch {
		case !e.Unique:
		case !hasAll(claim.Before[at].Keys, e.Keys):
			err = c.await(a, c.readers[at], claim, *e)
		case !c.readers[at].builder.latest.Load().isSound(): // it only gives up keys, and may share one of the others
			e.Unique = c.otherOwner(a, claim.ID, *e) == ""
		}
	}
	return err
}

// await blocks the entity, so that its method runs once and its messages stay in order. It cannot answer a build
// meanwhile, so it stores its earlier entries unasked, and the build finds them.
func (c *Commands) await(a engine.Actor, r *Reader, claim Claim, e driver.IndexEntries) error {
	for attempt, began := 0, time.Now(); ; attempt++ {
		seen := r.builder.latest.Load()
		decided, err := c.check(a, r, seen, claim, e)
		switch {
		case decided:
			return err
		case claim.patience(began) <= 0:
			return postponed(r.Name, seen.describe())
		case a.Draining() && !claim.InTransaction:
			return ErrDraining
		case attempt == 0 && time.Since(seen.at) > briefWait: // no more often, because each observation wakes all that wait
			wake.Signal(r.builder.moved)
		case attempt%mendEvery == 1 && !claim.InTransaction:
			if err := c.Mend(a, claim.ID, claim.Before, claim.Commit); err != nil {
				return err
			}
		}
		wake.SleepUnless(a, seen.outdated, claim.patience(began))
		if a.Err() != nil {
			return a.Err()
		}
	}
}

// patience returns the time until the next check, of a wait that has begun at a time.
func (c Claim) patience(began time.Time) time.Duration {
	switch {
	case c.InTransaction:
		return briefWait - time.Since(began)
	case c.Deadline.IsZero():
		return checkEvery
	}
	return min(checkEvery, time.Until(c.Deadline)-replyMargin)
}

// check does not wait for a build while a host lacks the index: that host accepts any key, and may stay for days.
func (c *Commands) check(ctx context.Context, r *Reader, seen *observation, claim Claim, e driver.IndexEntries) (decided bool, err error) {
	if seen.ready && seen.isSound() {
		likely := !claim.InTransaction && time.Since(time.Unix(0, c.clashed.Load())) < readKeysFor
		if likely && c.otherOwner(ctx, claim.ID, e) != "" {
			return true, c.Refused(claim.ID, uniqueKeys(e))
		}
		return true, nil
	}
	if !seen.ready && !r.builder.members.has(seen.lacking) {
		return false, nil
	}
	row, unread := c.obstacle(ctx, r, claim.ID, e, claim.InTransaction && seen.ready)
	switch {
	case unread != nil || row == nil:
		return unread == nil, nil
	case seen.ready:
		return true, c.Refused(claim.ID, uniqueKeys(e))
	}
	state, _, unread := c.entities.Peek(ctx, idOf(*row))
	current := unread == nil && slices.Contains(entriesOf(r.Definition, idOf(*row), state).Keys, row.Key)
	if !current || claim.InTransaction {
		return current, nil
	}
	return true, Duplicate(uniqueKeys(e))
}

// obstacle returns another entity's row with one of the keys, or nil. Unlike the commit, it sees both sides of a conflict.
func (c *Commands) obstacle(ctx context.Context, r *Reader, id string, e driver.IndexEntries, ignoreOwners bool) (_ *driver.IndexRow, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	ignored := make([]string, len(e.Keys))
	if ignoreOwners {
		ignored, err = c.owners.get(ctx, uniqueKeys(e)...)
	}
	for i := 0; i < len(e.Keys) && err == nil; i++ {
		var rows []driver.IndexRow
		rows, err = r.db.IndexRows(ctx, c.ring, driver.IndexRange{Index: e.Index, From: e.Keys[i], To: e.Keys[i] + "\x00", Limit: 3})
		for _, row := range rows {
			if row.Entity != store.EntityKey(id) && row.Entity != ignored[i] {
				return &row, err
			}
		}
	}
	return nil, err
}
