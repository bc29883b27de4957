// Package errtree visits all the errors that an error wraps, and makes errors of panics.
package errtree

import (
	"errors"
	"fmt"
	"slices"
)

// Walk calls visit for err and the errors below it, in the order of errors.Is. It skips those below an
// error for which visit returns false.
func Walk(err error, visit func(error) (descend bool)) {
	if err == nil || !visit(err) {
		return
	}
	for _, inner := range wrapped(err) {
		Walk(inner, visit)
	}
}

// FirstLeaf returns the first error in err's tree that wraps no other.
func FirstLeaf(err error) error {
	if inner := wrapped(err); len(inner) > 0 && inner[0] != nil {
		return FirstLeaf(inner[0])
	}
	return err
}

func wrapped(err error) []error {
	switch e := err.(type) { //nolint:errorlint // one node of the tree
	case interface{ Unwrap() error }:
		return []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	}
	return nil
}

// IsAny reports whether [errors.Is] holds for one of the targets.
func IsAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// Catch turns a panic into an error. It must be the deferred function itself.
func Catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}
