package gateway

import (
	"fmt"
	"slices"
	"strings"
)

// Unchecked accepts declared checks that the gateway cannot enforce, such as an enum within a type that has its own
// UnmarshalJSON. Adding the route would otherwise panic, and name them as in "Order.Host" or "Priority.Enum". Make those
// checks yourself, in the argument's method Validate.
func Unchecked(names ...string) Option {
	return func(r *route) { r.unchecked = append(r.unchecked, names...) }
}

// An ignoredCheck is a declared check that has no effect.
type ignoredCheck struct {
	name  string // of its field or its method, with that of the type
	cause string
}

// refuseIgnoredChecks keeps a route from accepting the values that its arguments declare to be invalid.
func (r *route) refuseIgnoredChecks() {
	ignored := slices.Clone(r.argument.ignored)
	if r.socket != nil {
		for _, o := range r.socket.all {
			if o.argument != nil {
				ignored = append(ignored, o.argument.ignored...)
			}
		}
	}
	var causes strings.Builder
	for _, check := range ignored {
		if !slices.Contains(r.unchecked, check.name) {
			fmt.Fprintf(&causes, "\n\t%s: %s", check.name, check.cause)
		}
	}
	if causes.Len() > 0 {
		r.refuse("the gateway cannot enforce these checks; correct them, or make them in Validate and pass their names to gateway.Unchecked:" + causes.String())
	}
}
