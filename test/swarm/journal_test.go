package swarm

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store/driver"
)

// A journal is what the simulation has seen of the database's journal. The simulation's mutex guards it.
type journal struct {
	readers map[[2]string]driver.Epoch // the newest owner that has read each entity, by its type and key
	heads   map[[2]string]int64        // each entity's committed sequence number

	stragglers []driver.Batch // see deliverStragglers
}

func newJournal() journal {
	return journal{readers: map[[2]string]driver.Epoch{}, heads: map[[2]string]int64{}}
}

// Loaded implements faulty.Observer.
func (sim *simulation) Loaded(r driver.TypeID, queries []driver.Query) {
	sim.locked(func() {
		for _, q := range queries {
			if name := [2]string{r.Type, q.Entity}; q.Epoch.Compare(sim.readers[name]) > 0 {
				sim.readers[name] = q.Epoch
			}
		}
	})
	sim.deliverStragglers()
}

// superseded reports whether a newer owner than that of a write has read its entity.
func (j *journal) superseded(w driver.Write) bool {
	return w.Ownership.Epoch.Compare(j.readers[[2]string{w.Ownership.Shard.Type, w.Entity}]) < 0
}

// Committing checks that the database refuses a former owner's write once a new owner has read the entity.
func (sim *simulation) Committing(b driver.Batch) (accepted func()) {
	last, _ := sim.db.LastBatch(context.Background(), b.Writer) // the memory store, without faults
	if last >= b.Number {
		return func() {} // a batch that was applied or abandoned succeeds without an effect
	}
	var stale []string
	sim.locked(func() {
		for _, w := range b.Writes {
			if sim.superseded(w) {
				sim.counts["writes of former owners"]++
				stale = append(stale, fmt.Sprintf("%s under the epoch %v, after a newer owner's read", w.Entity, w.Ownership.Epoch))
			}
		}
	})
	return func() {
		if len(stale) > 0 {
			// Its writer may have abandoned the batch since LastBatch. Abandoning it again only tells the outcome.
			applied, err := sim.db.Abandon(context.Background(), b)
			if err == nil && !applied {
				return
			}
			sim.failf("fencing: the database has accepted a write of %v", stale)
		}
		sim.locked(func() {
			for _, w := range b.Writes {
				name := [2]string{w.Ownership.Shard.Type, w.Entity}
				sim.heads[name] = max(sim.heads[name], w.Head())
			}
		})
	}
}

// checkCommitted checks that the database has a tally's entry at the moment when something shows it.
func (sim *simulation) checkCommitted(what, id string, pos int) {
	var head int64
	sim.locked(func() { head = sim.heads[[2]string{tallyType, id}] })
	if head < int64(pos) {
		sim.failf("uncommitted: %s shows entry %d of %s, and the database has %d", what, pos, id, head)
	}
}
