package function

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file stalls a run if the code has renamed a field of a stored value. The function would
// otherwise go on with the zero value, and bill a quote of 250 as 0.

// checkFields does not return if a value has a renamed field. s is the step whose result it is, or
// nil for the run's input.
func (w Ctx) checkFields(s *runlog.Step, schema *structure.Schema, data []byte) {
	f, start := w.f, w.f.History.Start
	writer := writerOf(start, s)
	var renamed []string
	// The value has been decoded, so an error other than an outage means that the codec has its own format.
	err := f.AwaitCodec(w.b, func() (err error) {
		renamed, err = schema.Renamed(data, writer, start.IgnoredFields)
		return err
	})
	if codecwait.Is(err) {
		w.Stall(err)
	}
	if len(renamed) == 0 {
		return
	}
	value := theInput
	if s != nil {
		value = fmt.Sprintf("the result of %s %q", s.Kind, s.Step)
	}
	f.check.fields = renamed
	f.check.find(fmt.Sprintf("%s has data in the fields %.80q, which the code seems to have renamed", value, renamed[:min(len(renamed), maxNamed)]), fieldAdvice)
	f.Fail(f.check.stall()) // unlike Stall, this also applies in a compensation that has ended
	f.Block(w.b, &scheduler.Op{})
}

// writerOf returns what a run knows of the encoding of a step's result, or of its input if s is nil.
// A signal, a call and a child bring keys only with a kept field. Those keys only rule out new
// names, so that a kept field never makes the check stricter.
func writerOf(start *runlog.Started, s *runlog.Step) structure.Writer {
	if s == nil {
		return structure.Writer{Compacts: true, Keys: structure.Keys(start.Keys), Declared: structure.Keys(start.Keys)}
	}
	stored := structure.Keys(s.End.Keys)
	switch {
	case s.Signal != nil:
		return structure.Writer{Keys: stored, Declared: structure.Keys(s.Signal.Keys)}
	case s.Kind == runlog.KindStep:
		return structure.Writer{Keys: stored, Declared: stored}
	}
	return structure.Writer{Declared: stored}
}

// checkCallResult looks at the fields of a call's stored result. It can do so only if the node has
// joined the called type.
func (w Ctx) checkCallResult(s *runlog.Step, call work.EncodedCall) {
	called := console.Find(w.f.Node.Component, call.Type)
	if called == nil {
		return
	}
	format := called.Methods[call.Method].ResultFormat
	if format == nil {
		return
	}
	w.checkFields(s, format.Fields(), s.End.Result)
	if d := w.f.Def.details; d != nil {
		d.ignore("a call's result", format.Dropped(s.End.Result))
	}
}
