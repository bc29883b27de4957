package outcomes

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// The kinds of work.
const (
	Route  = "route"
	Method = "method"
	Step   = "step"
	Task   = "task"
	Run    = "run"
)

const advanceEvery = 2 * time.Second

// A Key names some work.
type Key struct {
	Kind string `json:"kind"`
	Type string `json:"type"` // the entity type, which may be workflow.NAME or task.NAME
	Name string `json:"name"` // empty for a task or a run
}

// String returns a label such as "method wallet/pay".
func (k Key) String() string {
	owner := k.Type
	if k.Kind == Route {
		return "route " + k.Name
	} else if k.Kind != Method {
		_, owner, _ = strings.Cut(k.Type, ".")
	}
	return strings.TrimSuffix(k.Kind+" "+owner+"/"+k.Name, "/")
}

// A Record has the series of one node. It records nothing until [Record.Start].
type Record struct {
	started atomic.Bool
	byKey   syncmap.Map

	mu     sync.Mutex
	all    []*Series
	folded map[string][]string // by type: the prefixes whose steps share a name
}

type recordKey struct{}

// Of returns the record of the node with this method Component.
func Of(component func(key any, create func() any) any) *Record {
	return component(recordKey{}, func() any { return &Record{folded: map[string][]string{}} }).(*Record)
}

// Start records until done is closed. Each reader of the record calls it.
func (r *Record) Start(done <-chan struct{}) {
	wasStarted := r.started.Swap(true)
	if wasStarted {
		return
	}
	go func() {
		for ticks := time.Tick(advanceEvery); ; {
			select {
			case <-done:
				return
			case now := <-ticks:
				for _, s := range r.All() {
					s.advance(now)
				}
			}
		}
	}()
}

// All returns the series in the order of their creation. The caller must not change the slice.
func (r *Record) All() []*Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all
}

// Series returns the series of some work, which it creates if needed.
func (r *Record) Series(kind, typ, name string) *Series {
	key := Key{kind, typ, name}
	if s, known := r.byKey.Load(key); known {
		return s.(*Series)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if kind == Step {
		return r.step(key)
	}
	return r.ensure(key)
}

// ensure returns the series with exactly this key. The caller holds the lock.
func (r *Record) ensure(key Key) *Series {
	if s, known := r.byKey.Load(key); known {
		return s.(*Series)
	}
	s := &Series{Key: key, started: &r.started}
	r.all = append(r.all, s)
	r.byKey.Store(key, s)
	return s
}
