package driver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// CommitKey returns the key of the [Result] that marks the end of a transaction in each of its entities.
func CommitKey(transaction string) string { return "commit:" + transaction }

// TypeID returns the entity type of w.
func (w *Write) TypeID() TypeID { return typeOf(w.Ownership.Shard) }

// CheckAll is [Batch.Check] for [Journal.CommitAll].
func (b Batch) CheckAll() error {
	for _, r := range b.Reads {
		if err := checkRange("write of a read", int64(r.Write), 0, int64(len(b.Writes)-1)); err != nil {
			return err
		}
		if err := r.Range.Check(TypeID{Cluster: b.TypeID().Cluster, Type: r.Type}); err != nil {
			return Refusals{r.Write: err}
		}
	}
	sharedMarkers := map[string]bool{} // by transaction
	for i := range b.Writes {
		if w := &b.Writes[i]; marker.IsShared(w.Transaction) && w.hasMarker() {
			sharedMarkers[w.Transaction] = true
		}
	}
	return b.check(func(w *Write) error {
		marked := sharedMarkers[w.Transaction] || w.hasMarker()
		if !marked || w.Ownership.Shard.Cluster != b.TypeID().Cluster || w.NewAt != 0 {
			return fmt.Errorf("%w: entity %.80q lacks its commit key, has NewAt or is of another cluster", storebase.ErrBadArgument, w.Entity)
		}
		return w.checkPromises()
	})
}

func (w *Write) hasMarker() bool {
	return slices.ContainsFunc(w.Results, func(r Result) bool { return r.Key == CommitKey(w.Transaction) })
}

func (w *Write) checkPromises() (err error) {
	for _, p := range w.Promises {
		if !marker.IsShared(p.Name) || p.Ownership.Shard.Cluster != w.Ownership.Shard.Cluster {
			return fmt.Errorf("%w: promise %.80q does not begin with %q, or is of another cluster", storebase.ErrBadArgument, p.Name, marker.Prefix)
		}
		err = cmp.Or(err, CheckClaim(p.Ownership), checkName("promise", p.Name, maxJournalKey), checkName("entity", p.Entity, maxJournalKey))
	}
	for _, name := range w.Revoked {
		if !marker.IsShared(name) {
			return fmt.Errorf("%w: promise %.80q does not begin with %q", storebase.ErrBadArgument, name, marker.Prefix)
		}
		err = cmp.Or(err, checkName("promise", name, maxJournalKey))
	}
	return err
}
