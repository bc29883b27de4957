package cql

import (
	"context"
	"sync"
)

// Turns keep the goroutines of one process from competing for a partition. The zero value is ready for use.
type Turns struct {
	mu    sync.Mutex
	InUse map[Partition]*turn
}

type turn struct {
	held  chan struct{} // of capacity 1
	users int           // the holder and those that wait
}

// Take waits until no other goroutine has the partition's turn, or ctx ends. The caller must call
// release once. A turn only saves conflicts, so safety does not depend on it.
func (t *Turns) Take(ctx context.Context, p Partition) (release func(), err error) {
	held := t.join(p)
	select {
	case held <- struct{}{}:
		return func() {
			<-held
			t.leave(p)
		}, nil
	case <-ctx.Done():
		t.leave(p)
		return nil, Unknown(ctx.Err())
	}
}

func (t *Turns) join(p Partition) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.InUse == nil {
		t.InUse = map[Partition]*turn{}
	}
	if t.InUse[p] == nil {
		t.InUse[p] = &turn{held: make(chan struct{}, 1)}
	}
	t.InUse[p].users++
	return t.InUse[p].held
}

func (t *Turns) leave(p Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.InUse[p].users--
	if t.InUse[p].users == 0 {
		delete(t.InUse, p)
	}
}
