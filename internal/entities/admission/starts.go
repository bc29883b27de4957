package admission

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/overload"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// RunPrefix begins the entity type of a workflow's runs.
const RunPrefix = "workflow."

// StartKey is a context key. With any value, it marks a call to a run as a start that may be refused.
type StartKey struct{}

// Starts shares the [overload.Starts] of one workflow among the entities of a node. The types that its runs call report
// to it too.
type Starts struct {
	node *nodeLoad

	mu      sync.Mutex
	core    overload.Starts
	counted int64 // the part of node.work that the core knows
}

type (
	startsKey   string
	nodeLoadKey struct{}
)

// component returns the value that all types of a node share under a key.
func component(n Node, key any, create func() any) any {
	if node, shares := n.(interface{ Component(any, func() any) any }); shares {
		return node.Component(key, create)
	}
	return create()
}

// A nodeLoad is what all types of a node know about the store together.
type nodeLoad struct {
	work    atomic.Int64              // the loads and writes that have ended
	refused atomic.Pointer[time.Time] // when a start was last refused, or nil
}

func nodeLoadOf(n Node) *nodeLoad {
	return component(n, nodeLoadKey{}, func() any { return new(nodeLoad) }).(*nodeLoad)
}

func (l *nodeLoad) storeIsFull() bool {
	refused := l.refused.Load()
	return refused != nil && time.Since(*refused) < overload.FullFor
}

// StartsOf returns nil unless typ is that of a workflow's runs.
func StartsOf(n Node, typ string) *Starts {
	if !strings.HasPrefix(typ, RunPrefix) {
		return nil
	}
	load := nodeLoadOf(n)
	return component(n, startsKey(typ), func() any { return &Starts{node: load} }).(*Starts)
}

// update tells the core of the node's work, and then calls f under the lock.
func (s *Starts) update(f func(now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, work := time.Now(), s.node.work.Load()
	s.core.NodeWorked(now, work-s.counted)
	s.counted = work
	f(now)
}

// Late is [overload.Starts.Late]. It accepts nil.
func (s *Starts) Late() {
	if s != nil {
		s.update(s.core.Late)
	}
}

func (s *Starts) lateBatch(took time.Duration) {
	if s != nil {
		s.update(func(now time.Time) { s.core.LateBatch(now, took) })
	}
}

// Finished is [overload.Starts.Finished].
func (s *Starts) Finished() { s.update(s.core.Finished) }

// Stored is [overload.Starts.Stored].
func (s *Starts) Stored(begun time.Time) {
	s.update(func(now time.Time) { s.core.Stored(now, begun) })
}

func (s *Starts) admit(m *message) (admitted bool) {
	s.update(func(now time.Time) { admitted = s.core.Admit(now, m.arrived, m.Limit) })
	return admitted
}

func (s *Starts) pacedSince() time.Time {
	if s == nil {
		return time.Time{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.PacedSince(time.Now())
}

// AdmitStart precedes [Controller.Admit] for a call with [StartKey] whose run seems not to exist. It calls isNew, which
// may read the store, only to confirm that before a refusal. A message that is not admitted needs no reply.
func (c *Controller) AdmitStart(a Actor, isNew func() bool) (admitted bool) {
	cell := CellOf(a)
	m := c.describe(a, cell, cell.Current())
	if c.Store.starts == nil || m.Ask == nil || m.Begun || m.Nested {
		return true
	}
	usage := overload.Usage{Work: c.Store.Work(), Limit: int(c.Store.current.Load())}
	if usage.Exceeded() {
		c.Store.starts.Late()
	}
	admitted = c.Store.starts.admit(m)
	if admitted {
		return true
	}
	refused := isNew()
	if refused {
		c.meter.RefusedStarts.Add(1)
		c.Store.node.refused.Store(new(time.Now()))
		m.Ask.Refuse(ErrOverloaded)
	}
	return !refused
}

// reportIfLate takes a message that has to wait for the store. It counts if it is a run's call, or goes to a run. The age
// of a reminder, of a delayed message or of a retry says nothing about the store.
func (m *message) reportIfLate() {
	d, _ := m.Receipt.(*inbox.Delivery)
	immediate := m.kind == stored && d.Reminder == "" && d.Due == 0 && d.Attempts == 0
	if !immediate || time.Since(time.UnixMicro(d.Sent)) < overload.LateAfter {
		return
	}
	starts := m.of.Store.starts
	if starts == nil {
		starts = StartsOf(m.of.node, inbox.Requester(d.Data))
	}
	starts.Late()
}
