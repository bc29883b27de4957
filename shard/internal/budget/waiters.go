package budget

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Waiters is a first-in, first-out queue of blocked goroutines. The zero value is empty.
type Waiters struct {
	length  atomic.Int32
	mu      sync.Mutex
	waiting []*Waiter
}

// A Waiter is a position in [Waiters].
type Waiter struct {
	Woken chan struct{} // closed when it is the waiter's turn
	key   Key
}

// Join adds a waiter for an entity.
func (l *Waiters) Join(key Key) *Waiter {
	w := &Waiter{make(chan struct{}), key}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, w)
	l.length.Add(1)
	return w
}

// Leave removes w and reports whether it had been woken.
func (l *Waiters) Leave(w *Waiter) (woken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, w)
	if i >= 0 {
		l.wakeLocked(i, i+1)
	}
	return i < 0
}

// Wake wakes the first n waiters. It takes no lock if there are none.
func (l *Waiters) Wake(n int) {
	if l.length.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked(0, min(n, len(l.waiting)))
}

func (l *Waiters) wakeFor(key Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.waiting, func(w *Waiter) bool { return w.key == key }); i >= 0 {
		l.wakeLocked(i, i+1)
	}
}

func (l *Waiters) wakeLocked(from, to int) {
	for _, w := range l.waiting[from:to] {
		close(w.Woken)
	}
	l.waiting = slices.Delete(l.waiting, from, to)
	l.length.Add(int32(from - to))
}
