package engine

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/store"
)

// IsInvalidWrite reports whether the store has refused a write for its content, and would do so again.
func IsInvalidWrite(err error) bool {
	return errors.Is(err, store.ErrBadArgument) && !errors.Is(err, store.ErrRewound)
}

const unmergedFor = time.Minute

// unmerged has the entities of a type whose write has recently been invalid. They commit their commands one by one, which
// shows the one that is to blame. There may be none, if only the merged write exceeds a limit of the store.
type unmerged struct {
	entities syncmap.Map
	count    atomic.Int32 // spares every command the look-up
}

func (u *unmerged) add(entity string) {
	_, known := u.entities.LoadOrStore(entity, true)
	if known {
		return
	}
	u.count.Add(1)
	time.AfterFunc(unmergedFor, func() {
		u.entities.Delete(entity)
		u.count.Add(-1)
	})
}

func (u *unmerged) has(entity string) bool {
	if u.count.Load() == 0 {
		return false
	}
	_, found := u.entities.Load(entity)
	return found
}
