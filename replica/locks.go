package replica

import (
	"context"
	"fmt"
	"sync"
)

// keyLocks has a mutex for each key that is in use.
type keyLocks struct {
	mu    sync.Mutex
	locks map[string]*keyLock
}

type keyLock struct {
	held  chan struct{}
	users int
	saved uint64 // guarded by held: storage.clock at the start of the last successful write
}

func (ls *keyLocks) lock(ctx context.Context, key string) (l *keyLock, unlock func(), err error) {
	l = ls.use(key, 1)
	select {
	case l.held <- struct{}{}:
		return l, func() { <-l.held; ls.use(key, -1) }, nil
	case <-ctx.Done():
		ls.use(key, -1)
		return nil, nil, fmt.Errorf("wait for an earlier update of the key: %w", ctx.Err())
	}
}

func (ls *keyLocks) use(key string, users int) *keyLock {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.locks[key]
	if l == nil {
		if ls.locks == nil {
			ls.locks = map[string]*keyLock{}
		}
		l = &keyLock{held: make(chan struct{}, 1)}
		ls.locks[key] = l
	}
	if l.users += users; l.users == 0 {
		delete(ls.locks, key)
	}
	return l
}
