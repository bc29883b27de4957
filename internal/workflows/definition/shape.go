package definition

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// A stored input lacks the fields that had zero values. This file adds them again for an operator, but
// only if the input's type has the fields that it had at the start. Otherwise the run would seem to have
// fields that nobody has sent.

// InputShape identifies the fields of the input's type. It is empty if the type has none, or too many.
func (d *Definition) InputShape() string {
	shape, isKnown := d.inputShape.Load().(string)
	if isKnown {
		return shape
	}
	if keys := d.Inputs.Fields().Keys(); keys != "" {
		shape = fmt.Sprintf("%.4x", runlog.Digest([]byte(keys)))
	}
	d.inputShape.Store(shape)
	return shape
}

// InputAsSent returns a run's input with its zero values, and reports whether those are known.
func (d *Definition) InputAsSent(start *runlog.Started) (input []byte, isWhole bool) {
	if d.Retired || start.InputShape != d.InputShape() {
		return start.Input, false
	}
	if start.InputShape == "" {
		return start.Input, true
	}
	return d.Inputs.Fields().Expand(start.Input), true
}
