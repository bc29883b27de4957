package txn

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store"
)

// markerTTL is how long an entity that has missed the outcome can read it. After that it restarts.
const markerTTL = time.Hour

// A group is the writes of one execution. The first is the initiator's.
type group struct {
	keys    []Key
	writes  []store.Write
	bytes   int
	refused map[Key]error
}

// add takes an entity's write. Without keep, it only confirms the entity's state.
func (g *group) add(execution string, k Key, w store.Write, keep bool) {
	if !keep {
		w = store.Write{Tenure: w.Tenure, Entity: w.Entity, After: w.After}
	}
	w.Transaction = execution
	w.Results = append(slices.Clip(w.Results), engine.Marker(execution, keep, markerTTL))
	g.keys, g.writes = append(g.keys, k), append(g.writes, w)
	g.bytes += engine.WriteSize(&w)
}

// check returns the rejection of writes that no store would take.
func (g *group) check() error {
	if g.bytes > maxBytes {
		return fmt.Errorf("%w: a transaction's writes have %d bytes, limit %d", engine.ErrTooLarge, g.bytes, maxBytes)
	}
	seen := map[[3]string]bool{}
	for i, k := range g.keys {
		for _, key := range g.writes[i].UniqueKeys() {
			name := [3]string{k.Type, key.Index, key.Key}
			if seen[name] {
				return index.Duplicate([]store.UniqueKey{key})
			}
			seen[name] = true
		}
	}
	return nil
}

// refuse notes the refusals in the error of a commit, and returns one that another execution would meet too.
func (g *group) refuse(err error) (rejection error) {
	refusals, _ := errors.AsType[store.Refusals](err)
	g.refused = map[Key]error{}
	for i, err := range refusals {
		g.refused[g.keys[i]] = err
		switch {
		case errors.Is(err, store.ErrKeyTaken):
			rejection = index.Duplicate(g.writes[i].UniqueKeys())
		case errors.Is(err, store.ErrBadArgument) && !errors.Is(err, store.ErrRewound):
			rejection = err
		}
	}
	return rejection
}
