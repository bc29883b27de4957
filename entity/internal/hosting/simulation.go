package hosting

import (
	"cmp"
	"reflect"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/storage/markertime"
)

// timerReporter returns running.Site.TimerSet. The node warns of a timer that is longer than idle,
// because a passivation would end it.
func timerReporter(s *running.Site, n *observe.Node, idle time.Duration) func(id, name string, d time.Duration) {
	return func(id, name string, d time.Duration) {
		n.Timers.Set(s.Log, s.Name, name, d, idle)
		if n.Simulation != nil && !s.Type.BuiltIn {
			n.Simulation.TimerSet(s.Name+"/"+id, name, d)
		}
	}
}

// simulate tells a simulation, which may be nil, how to judge errors and unfinished work. It
// returns dispatch.Env.OnStart, through which the simulation can passivate the type's entities.
func simulate(s *observe.Simulation, t *spec.Type, passivates bool) func(*actor.Ctx[message.Message]) {
	if s == nil {
		return nil
	}
	s.Rejected, s.InProgress = isRejection, isInProgress
	if t.BuiltIn {
		return nil
	}
	return func(a *actor.Ctx[message.Message]) {
		var cell observe.Passivator
		if passivates {
			cell = extension.CurrentCell(a).(observe.Passivator)
		}
		s.Started(t.Name+"/"+a.Name(), volatileOf(t), cell)
	}
}

// isRejection reports whether an error is a final answer. That includes an application's own error
// that comes from no call.
func isRejection(err error) bool {
	_, fromCall := callerr.LeastKnown(err)
	outcome := callerr.OutcomeOf(err)
	return outcome == callerr.Rejected || !fromCall && outcome == callerr.Unknown && !callerr.Unresolved(err)
}

// isInProgress reports whether a reminder of a type, with that due time, stands for a task or a run
// that has not ended.
func isInProgress(typ string, due int64) bool {
	kind := markertime.KindAt(typ, due)
	isUnfinished := kind == markertime.InProgress || kind == markertime.Stalled || kind == markertime.Failing
	return strings.HasPrefix(typ, message.TaskPrefix) || strings.HasPrefix(typ, "workflow.") && isUnfinished
}

// volatileOf lists what an entity loses when it stops, apart from its timers. A simulation names
// these when a passivation breaks a test.
func volatileOf(t *spec.Type) (lost []string) {
	if !t.Durable {
		return []string{"state in memory"}
	}
	return unstoredFields(t.State.Type)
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
