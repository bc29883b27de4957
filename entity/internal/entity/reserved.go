package entity

import (
	"strings"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A method's name may begin with one of these prefixes. The name of a declared method follows.
const (
	RequestPrefix = work.RequestPrefix // the argument is a Request
	ResultPrefix  = work.ResultPrefix  // the argument is a Result
	WatchPrefix   = "troupe.watch:"    // the argument is a WatchRequest, and the view's name may be empty
	ExpirePrefix  = "troupe.expire:"   // the argument is the entity's last change, and no name follows

	// AdmittedPrefix marks a socket's call to a type with OnConnect. A node whose declaration lacks
	// OnConnect refuses it, whatever its release, and so serves no connection that it could not
	// check.
	AdmittedPrefix = "troupe.admitted:"
)

// These are whole names, of messages that are never delivered from the inbox.
const (
	LiveMethod     = "troupe.live:"        // the argument is a live.Request
	AdmitMethod    = "troupe.admit:"       // replaces LiveMethod for a type with OnConnect; see AdmittedPrefix
	PresenceMethod = "troupe.presence:"    // runs OnConnect or OnPresence, and has no argument
	LockMethod     = extension.LockMessage // wakes an entity for which a transaction waits
	IndexMethod    = "troupe.index:"       // the argument is the name of an index that is being built
	RepairMethod   = "troupe.repair:"      // the argument is a console.Repair
	MoveMethod     = extension.MoveMessage // carries what follows an entity to another node
)

var prefixes = [...]string{RequestPrefix, ResultPrefix, WatchPrefix, ExpirePrefix, AdmittedPrefix}

// MayBeReserved is false for the usual names of an application's methods, which so skip all tables
// of reserved names.
func MayBeReserved(name string) bool { return strings.HasPrefix(name, "troupe.") }

// SplitMethod separates a reserved prefix, which may be empty, from the rest of a name.
func SplitMethod(name string) (prefix, method string) {
	if !MayBeReserved(name) {
		return "", name
	}
	for _, prefix := range prefixes {
		if method, found := strings.CutPrefix(name, prefix); found {
			return prefix, method
		}
	}
	return "", name
}

// WithoutAdmission returns the declared name of a method that a socket may have called.
func WithoutAdmission(name string) string { return strings.TrimPrefix(name, AdmittedPrefix) }
