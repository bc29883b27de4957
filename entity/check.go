package entity

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/entities/admission"
	"github.com/troupe-go/troupe/wire"
)

// checkArgument returns why the method of a stored message would refuse its argument, or ignore data in it.
func (t *definition) checkArgument(all components, stored Message) error {
	prefix, name := splitMethod(stored.Method)
	m := t.method(name)
	// The marker of an open task or request names the method for its result, but is never delivered.
	isMarker := prefix == resultPrefix && (len(stored.Arg) == 0 || bytes.HasPrefix(stored.Arg, []byte(admission.RunPrefix)))
	if m == nil || isMarker {
		return nil
	}
	if prefix == requestPrefix {
		r, _, err := requests.Decode(stored.Arg)
		if err != nil {
			return err
		}
		stored.Arg = r.Arg
	}
	data := stored.argument()
	hasUnknown, err := m.args.Decode(data, m.argument.New())
	var ignored []string
	if err == nil && hasUnknown {
		ignored, err = m.checkUnknown(context.Background(), all, "", data, time.Time{})
	}
	if len(ignored) > 0 {
		err = fmt.Errorf("%w: %.200q", wire.ErrUnknownFields, ignored)
	}
	if err != nil {
		return fmt.Errorf("the stored argument of %q: %w", name, err)
	}
	return nil
}
