package entity

import (
	"context"
	"log/slog"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/engine"
)

// A driftCheck warns if the state of an entity in a Sandbox differs from what it has stored. A nil check does nothing.
type driftCheck struct {
	idle syncmap.Map // the *incarnation by ID, unless it is handling a message or has failed in one
}

// beforeMessage finds a change that was made between two messages, before the second would store it.
func (d *driftCheck) beforeMessage(e *incarnation, id string) {
	if d != nil {
		d.idle.Delete(id)
		warnOfDrift(e.host, id, engine.DriftFromSaved(&e.entity))
	}
}

func (d *driftCheck) afterMessage(e *incarnation, id string, failure error) {
	if d != nil && failure == nil {
		d.idle.Store(id, e)
	}
}

// stopped follows a passivation, and the Sandbox's Restart and Close.
func (d *driftCheck) stopped(id string) {
	if d == nil {
		return
	}
	found, _ := d.idle.LoadAndDelete(id)
	if e, wasIdle := found.(*incarnation); wasIdle {
		warnOfDrift(e.host, id, engine.DriftFromLoaded(context.Background(), &e.entity))
	}
}

func warnOfDrift(h *host, id, field string) {
	if field != "" {
		h.warnings.Warn("the state in memory differs from the stored state", "field "+field, slog.String("entity", h.name+"/"+printable.ID(id)),
			slog.String("advice", "change the state only while a method runs; in Apply, take times and random values from the event"))
	}
}
