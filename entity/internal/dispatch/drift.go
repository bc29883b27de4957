package dispatch

import (
	"context"
	"log/slog"

	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// A driftCheck warns if the state of an entity in a Sandbox differs from what it has stored. On a
// node, such a difference would show only after a restart. A nil check does nothing.
type driftCheck struct {
	idle syncmap.Map // the *incarnation by ID, unless it is handling a message or has failed in one
}

// beforeMessage finds a change that was made between two messages, before the second would store
// it.
func (d *driftCheck) beforeMessage(e *incarnation, id string) {
	if d != nil {
		d.idle.Delete(id)
		warnOfDrift(e.host.Site, id, engine.DriftFromSaved(&e.entity))
	}
}

func (d *driftCheck) afterMessage(e *incarnation, id string, failure error) {
	if d != nil && failure == nil {
		d.idle.Store(id, e)
	}
}

// CheckStopped compares the last state of an entity that has stopped with what a load would give.
// It does nothing without Storage.ChecksDrift.
func (h *DurableHost) CheckStopped(id string) {
	if h.drift == nil {
		return
	}
	found, _ := h.drift.idle.LoadAndDelete(id)
	if e, wasIdle := found.(*incarnation); wasIdle {
		warnOfDrift(h.Site, id, engine.DriftFromLoaded(context.Background(), &e.entity))
	}
}

// warnOfDrift takes the path of the field that differs, or "" if none does.
func warnOfDrift(s *running.Site, id, field string) {
	if field != "" {
		s.Warnings.Warn("the state in memory differs from the stored state", "field "+field, slog.String("entity", s.Name+"/"+printable.ID(id)),
			slog.String("advice", "change the state only while a method runs; in Apply, take times and random values from the event"))
	}
}
