package engine

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// CommitEntries stores index entries for the state at seq, which is that of the applied changes. An open change stays
// open. Any error but store.ErrKeyTaken is temporary, and means that the entity has failed.
func (e *Entity) CommitEntries(seq int64, entries []driver.IndexEntries) error {
	g, w := &e.gate, driver.Write{After: seq, Entries: entries}
	err := g.sync()
	if err == nil {
		err = g.commit(g.actor, &commit{write: w, bytes: WriteSize(&w)})
	}
	if !errors.Is(err, store.ErrKeyTaken) {
		g.abort(err)
	}
	return Portable(err, true)
}

// Withdraw ends the incarnation, and leaves the current message to the next one.
func (e *Entity) Withdraw(cause error) { e.gate.abort(fmt.Errorf("%w: %w", errWithdrawn, cause)) }
