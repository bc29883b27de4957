package running

import (
	"log/slog"
	"time"

	troupe "github.com/troupe-go/troupe"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/entities/statecheck"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/store/driver"
)

// A Site has what the calls of one type on one node share. Its fields are set before the type's
// first entity starts, and do not change afterwards.
type Site struct {
	Type       *spec.Type
	Name       string          // that of Type
	Node       troupe.ID       // zero in a Sandbox
	Components work.Components // the node's slots, which have its clients and dependencies

	Log         *slog.Logger
	Warnings    *drops.Log // Log with a limit on its rate
	Meter       *observe.Meter
	Chain       observe.Chain       // the node's interceptors
	Simulation  *observe.Simulation // nil outside troupetest.Explore
	ChecksViews bool                // each view is checked for changing the state
	Tables      *live.Tables        // the connections of the type's entities

	// Cancellations rises whenever this node hears that a reminder was deleted outside its entity's
	// commits, as by an operator; see [OpenTask].
	Cancellations func() uint64
	// Calling tells the lock manager that an entity waits for a nested call, until returned is
	// called. It is nil for an in-memory type.
	Calling func(id string) (returned func())
	// CurrentEntries returns the index entries that a state would have. It is nil if the type has
	// no index.
	CurrentEntries func(index, id string, state any) (map[string]driver.IndexEntries, error)
	// TimerSet reports a new timer, so that the node can warn of one that a passivation would end.
	TimerSet func(id, name string, d time.Duration)
	// UnknownFields reports the fields that a decoder has ignored, and in which value.
	UnknownFields func(in string, fields []string)
	// OnDrop gets each one-way message whose method has failed. It is nil outside a Sandbox.
	OnDrop func(to string, m message.Message, err error)
}

// NewSite returns a site with what it can take from the node. id is the ID that methods see.
func NewSite(t *spec.Type, n inbox.Node, id troupe.ID) *Site {
	observed := observe.Of(n)
	s := &Site{
		Type: t, Name: t.Name, Node: id, Components: n.Component,
		Log: n.Log(), Warnings: drops.NewLog(n.Log()), Chain: observed.Chain, Simulation: observed.Simulation, ChecksViews: statecheck.Enabled(n),
		Cancellations: func() uint64 { return 0 },
		UnknownFields: func(in string, fields []string) { observed.Unknown.Add(n.Log(), t.Name, in, fields) },
	}
	if messages := inbox.Of(n); messages != nil {
		s.Cancellations = messages.Cancellations
	}
	return s
}
