package work

import (
	"context"
	"sync"
)

// UsedKeys has the calls that one execution of a method, a step or a task has made with keys of its own. Its zero
// value is empty, and it is safe for concurrent use. It ends with that execution.
type UsedKeys struct {
	mu  sync.Mutex
	all map[KeyUse]bool
}

// A KeyUse is a call of one entity with an idempotency key.
type KeyUse struct{ Type, ID, Key string }

// Add reports whether a use is new.
func (u *UsedKeys) Add(use KeyUse) (isNew bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[KeyUse]bool{}
	}
	isNew = !u.all[use]
	u.all[use] = true
	return isNew
}

// Remove allows a use again.
func (u *UsedKeys) Remove(use KeyUse) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, use)
}

type unattendedKey struct{}

// Unattended marks the context of background work, whose calls no start function waits for.
func Unattended(ctx context.Context) context.Context {
	return context.WithValue(ctx, unattendedKey{}, true)
}

// IsUnattended reports whether a context belongs to an attempt, or to other background work.
func IsUnattended(ctx context.Context) bool {
	return ctx.Value(unattendedKey{}) != nil || Running(ctx) != nil
}
