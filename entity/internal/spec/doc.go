// Package spec describes an entity type without its Go types: its methods, codecs and settings.
//
// The generic functions of package entity build a [Type], and hand over the application's code as
// closures. A state, an argument or a result crosses as a pointer in an any, or as bytes.
//
// A declaration never fails at once, because it usually initializes a package variable. Its errors
// are collected in Type.Err, and Join reports them.
//
// The package has no lock. A Type changes only while the program declares it, and is immutable from
// the first Join on. It belongs to no node, so several nodes of one process can share it.
package spec

import "time"

// DefaultTimeout is the deadline of a call whose context has none, and of sends and timers.
const DefaultTimeout = 30 * time.Second

// None is the argument or result of a method that needs none.
type None = struct{}
