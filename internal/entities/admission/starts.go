package admission

import (
	"strings"
	"sync"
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
	mu   sync.Mutex
	core overload.Starts
}

type startsKey string

// StartsOf returns nil unless typ is that of a workflow's runs.
func StartsOf(n Node, typ string) *Starts {
	node, shares := n.(interface{ Component(any, func() any) any })
	if !shares || !strings.HasPrefix(typ, RunPrefix) {
		return nil
	}
	return node.Component(startsKey(typ), func() any { return new(Starts) }).(*Starts)
}

// Late is [overload.Starts.Late]. It accepts nil.
func (s *Starts) Late() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Late(time.Now())
}

// Finished is [overload.Starts.Finished].
func (s *Starts) Finished() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Finished(time.Now())
}

func (s *Starts) admit(m *message) (admitted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Admit(time.Now(), m.arrived, m.Limit)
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
