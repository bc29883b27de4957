package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// noVersion is in the claim of a prepared write, which is pending for as long as its entity is prepared.
const noVersion = -1

// maxPreparedKeys is how many keys a transaction can claim before waiting requests abort it.
const maxPreparedKeys = 1000

// A rivalError means that a transaction must drop its claims, and start again after the one that has prepared holder.
type rivalError struct{ holder entity }

func (*rivalError) Error() string { return "another transaction may take one of the unique keys" }

// A wantedKey is a unique key that a prepared write adds.
type wantedKey struct {
	driver.UniqueKey
	ring   driver.TypeID
	commit int    // the index of the write
	from   string // the entity of the same transaction that gives it up, if any
}

func wantedKeys(commits []*commit) (all []wantedKey) {
	type typedKey struct {
		ring driver.TypeID
		key  driver.UniqueKey
	}
	released := map[typedKey]string{}
	for _, c := range commits {
		for _, h := range c.trial.unindexed {
			if h.Unique {
				released[typedKey{h.Ring(), uniqueKeyOf(h)}] = h.EntityKey
			}
		}
	}
	for i, c := range commits {
		for _, k := range c.trial.claims {
			all = append(all, wantedKey{k, c.trial.Ring, i, released[typedKey{c.trial.Ring, k}]})
		}
	}
	return all
}

// claimPreparedKeys claims the new unique keys of a transaction whose writes are all prepared. It takes them
// side by side, so it avoids cycles by waiting only for transactions with higher IDs.
func claimPreparedKeys(ctx context.Context, commits []*commit) error {
	keys := wantedKeys(commits)
	if len(keys) > maxPreparedKeys {
		return driver.Refusals{0: fmt.Errorf("%w: a transaction that takes %d unique keys is too large, limit %d", store.ErrBadArgument, len(keys), maxPreparedKeys)}
	}
	errs := cql.Each(len(keys), func(i int) error {
		c := commits[keys[i].commit]
		return uniqueKeys{c.entities, keys[i].ring}.claimPrepared(ctx, &c.applied.entity, keys[i])
	})
	for i, err := range errs {
		if errors.Is(err, store.ErrKeyTaken) {
			return driver.Refusals{keys[i].commit: err}
		}
	}
	return cmp.Or(errs...)
}

// claimPrepared names both entities in the claim of a key that changes its owner, so it is right after either outcome.
func (u uniqueKeys) claimPrepared(ctx context.Context, e *entity, k wantedKey) error {
	for attempt := 0; ; attempt++ {
		c, err := u.read(ctx, k.UniqueKey, e.db.Serial)
		if err != nil {
			return err
		}
		state, holder, err := u.state(ctx, c, e.header.prepared.ID)
		var claimed bool
		switch {
		case err != nil:
		case state == claimPending && holder.header.isPrepared() && holder.header.prepared.ID < e.header.prepared.ID:
			err = &rivalError{holder}
		case state == claimPending:
			err = u.waitOrFence(ctx, c, holder, attempt)
		case state == claimCommitted && holder.ID != k.from:
			err = store.ErrKeyTaken
		default:
			claimed, err = c.replace(ctx, new(newNonce()), cql.Encode(keyClaim{Entity: e.ID, Version: noVersion, Former: holder.ID}))
		}
		if claimed || err != nil {
			return err
		}
	}
}
