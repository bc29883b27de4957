// Package problems collects the mistakes in a configuration, so that one error reports all of them.
package problems

import "fmt"

// A List holds errors in the order in which they were found. Pass it to [errors.Join], which skips nil entries.
type List []error

// Addf adds an error that is formatted as by [fmt.Errorf].
func (l *List) Addf(format string, args ...any) {
	*l = append(*l, fmt.Errorf(format, args...))
}

// Check calls Addf unless ok is true.
func (l *List) Check(ok bool, format string, args ...any) {
	if !ok {
		l.Addf(format, args...)
	}
}

// Wrap adds err with the name of the field that caused it, unless err is nil.
func (l *List) Wrap(field string, err error) {
	l.Check(err == nil, "%s: %w", field, err)
}
