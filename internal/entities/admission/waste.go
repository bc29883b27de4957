package admission

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/overload"
)

// A wasteMonitor shares an [overload.Waste] among a type's entities. While no call is wasted, it takes no lock and has no timer.
type wasteMonitor struct {
	meter  *observe.Admission
	active atomic.Bool // the core is not empty, and a timer will call forget

	mu   sync.Mutex
	core overload.Waste
}

func (w *wasteMonitor) note(q overload.Queue, c overload.Call) {
	if c.Wasted {
		w.meter.Wasted.Add(1)
	} else if !w.active.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.core.Note(time.Now(), q, c)
	if !w.active.Load() {
		w.scheduleLocked()
	}
}

func (w *wasteMonitor) scheduleLocked() {
	w.active.Store(!w.core.Empty())
	if !w.core.Empty() {
		time.AfterFunc(time.Second, w.forget)
	}
}

func (w *wasteMonitor) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.core.Forget(time.Now())
	w.scheduleLocked()
}

func (w *wasteMonitor) refuse(q overload.Queue, waited, limit time.Duration) (refused bool) {
	if !w.active.Load() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	refused = w.core.Refuse(time.Now(), q, waited, limit)
	if refused && q == (overload.Queue{}) {
		w.meter.RefusedForStore.Add(1)
	} else if refused {
		w.meter.RefusedInMailbox.Add(1)
	}
	return refused
}

func (w *wasteMonitor) overloaded() []overload.Overload {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.core.Overloaded()
}
