package entity

import (
	"cmp"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/storage/markertime"
)

// These are the rules of package shard. TestASandboxBehavesAsANode keeps them equal.
const defaultIdle = 2 * time.Minute

var typeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// ownType matches the types with which Troupe implements its features.
var ownType = regexp.MustCompile(`^(task|workflow|stream|limit)\.`)

// idleOf is negative for never.
func idleOf(s Sharding) time.Duration {
	if s.Remember {
		return cmp.Or(s.Idle, -1)
	}
	return cmp.Or(s.Idle, defaultIdle)
}

func warnOfTimers(h *host, n *observe.Node, idle time.Duration) {
	h.timerSet = func(id, name string, d time.Duration) {
		n.Timers.Set(h.log, h.name, name, d, idle)
		if n.Simulation != nil && !ownType.MatchString(h.name) {
			n.Simulation.TimerSet(h.name+"/"+id, name, d)
		}
	}
}

// volatileOf lists what an entity loses when it stops, apart from its timers.
func volatileOf(t *definition) (lost []string) {
	if !t.durable {
		return []string{"state in memory"}
	}
	return unstoredFields(t.state.Type)
}

func unstoredFields(t reflect.Type) (fields []string) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if cmp.Or(f.Tag.Get("cbor"), f.Tag.Get("json")) == "-" {
			fields = append(fields, "unstored field "+f.Name)
		} else {
			fields = append(fields, unstoredFields(f.Type)...)
		}
	}
	return fields
}

// simulate lets a simulation, which may be nil, passivate the entities of a type.
func simulate(s *observe.Simulation, h *host, passivates bool) {
	if s == nil {
		return
	}
	s.Rejected = func(err error) bool {
		_, fromCall := leastKnown(err)
		applications := !fromCall && OutcomeOf(err) == Unknown && !unresolved(err)
		return applications || OutcomeOf(err) == Rejected
	}
	s.InProgress = func(typ string, due int64) bool {
		kind := markertime.KindAt(typ, due)
		isUnfinished := kind == markertime.InProgress || kind == markertime.Stalled || kind == markertime.Failing
		return strings.HasPrefix(typ, taskPrefix) || strings.HasPrefix(typ, "workflow.") && isUnfinished
	}
	if t := h.of; !ownType.MatchString(t.name) {
		h.simulated = func(a *actor.Ctx[Message]) {
			var cell observe.Passivator
			if passivates {
				cell = extension.CurrentCell(a).(observe.Passivator)
			}
			s.Started(t.name+"/"+a.Name(), volatileOf(t), cell)
		}
	}
}
