package authority

import (
	"context"
	"errors"
	"log/slog"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/shard/internal/coordinator"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A coordinatorStore keeps the coordinator's term and the pinned homes. They are entries of a
// reserved shard, whose fence keeps out a former coordinator.
type coordinatorStore struct {
	store    store.Store
	ring     driver.TypeID
	warnings *drops.Log
}

func (n coordinatorStore) homes() driver.Shard { return n.ring.Shard(shardlayout.PinsShard) }

// raise obtains a term and reads the pins. It returns zero if either fails, and the core retries.
func (n coordinatorStore) raise(ctx context.Context, atLeast uint64) coordinator.TermReserved {
	term, err := n.store.RaiseTerm(ctx, n.ring, atLeast)
	var wishes []protocol.Pin
	if err == nil {
		wishes, err = n.wishes(ctx)
	}
	if err != nil {
		n.failed(ctx, "cannot raise the coordinator's term in the store; retrying", "term", err)
		return coordinator.TermReserved{}
	}
	return coordinator.TermReserved{Term: term, Pins: wishes}
}

func (n coordinatorStore) wishes(ctx context.Context) (wishes []protocol.Pin, err error) {
	for e, err := range paging.Entries(ctx, n.store, n.homes()) {
		if err != nil {
			return nil, err
		}
		w := protocol.Pin{Shard: e.Key, At: protocol.Epoch(e.Epoch)}
		if len(e.Value) > 0 {
			if w.To, err = member.ParseAddress(string(e.Value)); err != nil { // written by a person, perhaps
				n.warnings.Warn("ignoring a pinned home in the store that is not an address", "home", slog.String("shard", e.Key), slog.Any("error", err))
				continue
			}
		}
		wishes = append(wishes, w)
	}
	return wishes, nil
}

// save stores a pin, unless there is a newer one.
func (n coordinatorStore) save(ctx context.Context, w protocol.Pin) coordinator.PinSaved {
	err := n.put(ctx, w)
	fenced := errors.Is(err, store.ErrStaleEpoch)
	if err != nil && !fenced {
		n.failed(ctx, "cannot store a pinned home; retrying", "home not kept", err)
	}
	return coordinator.PinSaved{Pin: w, Kept: err == nil, Fenced: fenced}
}

func (n coordinatorStore) put(ctx context.Context, w protocol.Pin) error {
	old, err := n.store.Get(ctx, n.homes(), w.Shard)
	if err != nil {
		return err
	}
	if driver.Epoch(w.At).Compare(old.Epoch) <= 0 {
		return nil
	}
	value := []byte(nil)
	if w.To.Host != "" {
		value = []byte(w.To.String())
	}
	_, err = n.store.Put(ctx, driver.Ownership{Shard: n.homes(), Epoch: driver.Epoch(w.At)}, w.Shard, old.Revision, value)
	return err
}

// failed logs what the store has not done, unless that is because this node ends.
func (n coordinatorStore) failed(ctx context.Context, msg, cause string, err error) {
	if !errors.Is(ctx.Err(), context.Canceled) {
		n.warnings.Warn(msg, cause, slog.Any("error", err))
	}
}
