package cassandra

import (
	"cmp"
	"context"
	"slices"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A writer waits this long for another's commit before it fences that. The time doubles when a claim is
// replaced, so that slow writers do not fence each other for ever.
const (
	firstKeyWait    = 2 * time.Second
	keyWaitDoubling = 3 // at most
)

// A keyClaim is the header of a unique key's partition. It names the entities that may have the key. It is
// written after the key's hint and before the commit, and deleted before the hint.
type keyClaim struct {
	driver.UniqueKey `json:"-"`
	partition        partition
	nonce            int64 // the version of the partition, or 0 if there is no claim

	Entity   string `json:"entity"`
	Version  int64  `json:"version"`           // of the entity; the commit is conditional on it
	Replaced int    `json:"replaced,omitzero"` // claims, since the partition was empty
	Former   string `json:"former,omitzero"`   // keeps the key if the transaction that passes it to Entity is aborted
}

// candidates returns the entities that may have the key.
func (c keyClaim) candidates() []string {
	return slices.DeleteFunc([]string{c.Entity, c.Former}, func(id string) bool { return id == "" })
}

type claimState int

const (
	claimVoid      claimState = iota // and stays so
	claimPending                     // its commit may still apply
	claimCommitted                   // the entity has the key
)

func (c keyClaim) wait() time.Duration { return firstKeyWait << min(c.Replaced, keyWaitDoubling) }

// successor returns the claim that replaces c for a commit on e.
func (c keyClaim) successor(e *entity) keyClaim {
	next := keyClaim{Entity: e.ID, Version: e.version}
	if c.nonce != 0 {
		next.Replaced = c.Replaced + 1
	}
	return next
}

// uniqueKeys reads and changes the claims of one entity type.
type uniqueKeys struct {
	entities *entities
	ring     driver.TypeID
}

// uniquePartition is named by a hash, since the name of a deleted one stays until compaction.
func uniquePartition(db *database, r driver.TypeID, k driver.UniqueKey) partition {
	return db.partition("unique", r, shortHash(k.Index, []byte(k.Key)))
}

func (u uniqueKeys) read(ctx context.Context, k driver.UniqueKey, level gocql.Consistency) (c keyClaim, err error) {
	c.UniqueKey, c.partition = k, uniquePartition(u.entities.db, u.ring, k)
	c.nonce, err = c.partition.ReadAt(ctx, level, &c)
	return c, err
}

// state also returns the entity that has the key or may get it. own is the caller's transaction, or 0.
// It reads an entity's version before its row, so that a commit in between cannot make the claim look void.
func (u uniqueKeys) state(ctx context.Context, c keyClaim, own int64) (_ claimState, holder entity, err error) {
	for _, id := range c.candidates() {
		e := entity{partition: u.entities.partition(u.ring, id)}
		e.version, err = e.Read(ctx, &e.header)
		preparedByOther := e.header.isPrepared() && e.header.prepared.ID != own
		if err != nil || preparedByOther {
			return claimPending, e, err
		}
		r, err := e.indexRow(ctx, c.Index, e.db.Serial)
		switch {
		case err != nil:
			return claimPending, e, err
		case r.owns(c.Key):
			return claimCommitted, e, nil
		case e.version == c.Version:
			return claimPending, e, nil
		}
	}
	return claimVoid, entity{}, nil
}

// claimAll claims keys for a commit on e. All writers take them in one order, so none waits in a cycle.
func (u uniqueKeys) claimAll(ctx context.Context, e *entity, keys []driver.UniqueKey) error {
	slices.SortFunc(keys, func(a, b driver.UniqueKey) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Key, b.Key))
	})
	found, err := cql.MapAll(keys, func(k driver.UniqueKey) (keyClaim, error) { return u.read(ctx, k, e.db.Quorum) })
	for i := 0; err == nil && i < len(found); i++ {
		err = u.claim(ctx, e, found[i])
	}
	return err
}

// claim replaces c once that is void. It returns errChanged if e turns out to be stale.
func (u uniqueKeys) claim(ctx context.Context, e *entity, c keyClaim) error {
	for attempt := 0; c.Entity != e.ID || c.Version != e.version; attempt++ {
		state, holder, err := u.state(ctx, c, 0)
		var claimed bool
		switch {
		case err != nil:
		case state == claimVoid:
			claimed, err = c.replace(ctx, new(newNonce()), cql.Encode(c.successor(e)))
		case holder.ID == e.ID:
			err = cql.ErrChanged
		case state == claimCommitted:
			err = store.ErrKeyTaken
		default:
			err = u.waitOrFence(ctx, c, holder, attempt)
		}
		if claimed || err != nil {
			return err
		}
		c, err = u.read(ctx, c.UniqueKey, e.db.Serial)
		if err != nil {
			return err
		}
	}
	return nil
}

// waitOrFence counts from this process's first wait, so requests with short timeouts add up, whatever the clocks.
func (u uniqueKeys) waitOrFence(ctx context.Context, c keyClaim, holder entity, attempt int) error {
	p := holder.partition
	if holder.header.isPrepared() {
		return p.db.awaitPrepared(ctx, p, holder.header.prepared)
	}
	commit := entityVersion{p, c.Version}
	since := u.entities.awaitedClaims.Get(commit)
	if since.IsZero() {
		since = time.Now()
		u.entities.awaitedClaims.Put(commit, since)
	}
	if time.Since(since) < c.wait() {
		cql.BackOff(ctx, attempt+3) // serial reads compete with the commit
		return nil
	}
	return u.entities.change(ctx, p, func(t *mutation) error {
		if t.version == c.Version {
			t.fence()
		}
		return nil
	})
}

// replace changes the partition if it still has c. Without a nonce and a header, it deletes the claim.
func (c keyClaim) replace(ctx context.Context, nonce *int64, header []byte) (applied bool, err error) {
	p := c.partition
	return p.db.Transact(ctx, cql.Statement{
		CQL:  `UPDATE ` + p.db.Records + ` SET version = ?, header = ?` + cql.InPartition + ` IF version = ?`,
		Args: append([]any{nonce, header}, p.Args(orNull(c.nonce))...),
	})
}

// release deletes an entity's claim if that is void.
func (u uniqueKeys) release(ctx context.Context, k driver.UniqueKey, entity string) error {
	c, err := u.read(ctx, k, u.entities.db.Serial)
	if err != nil || !slices.Contains(c.candidates(), entity) {
		return err
	}
	state, _, err := u.state(ctx, c, 0)
	if err == nil && state == claimVoid {
		_, err = c.replace(ctx, nil, nil)
	}
	return err
}

// retract deletes false hints and their claims. A hint stays if its claim does, so that a reader finds both.
func (s *entities) retract(ctx context.Context, all []hint.Hint) {
	var unclaimed, unique []hint.Hint
	for _, h := range all {
		if h.Unique {
			unique = append(unique, h)
		} else {
			unclaimed = append(unclaimed, h)
		}
	}
	errs := cql.Each(len(unique), func(i int) error {
		h := unique[i]
		return uniqueKeys{s, h.Ring()}.release(ctx, uniqueKeyOf(h), h.EntityKey)
	})
	for i, err := range errs {
		if err == nil {
			unclaimed = append(unclaimed, unique[i])
		}
	}
	s.hints.ForwardOrRemove(ctx, unclaimed)
}
