// Package marker recognizes the shared markers of a driver.Arbiter: results that belong to a whole
// cluster, whichever entity stores or reads them. It also has what the engine and
// the stores must agree on about the results of idempotency keys.
package marker

import "strings"

// Prefix begins the name of a promise, and that of a transaction with a shared marker.
const Prefix = "*"

// Owner is the type and the entity under which Troupe's stores keep shared markers.
const Owner = "-"

// IsShared reports whether the transaction with this name has a shared marker.
func IsShared(transaction string) bool { return strings.HasPrefix(transaction, Prefix) }

// IsSharedKey reports whether the result with this key is a shared marker.
func IsSharedKey(key string) bool { return strings.HasPrefix(key, "commit:"+Prefix) }

// Locate returns the type and the entity under which an entity's result is stored.
func Locate(typ, entity, key string) (storedType, storedEntity string) {
	if IsSharedKey(key) {
		return Owner, Owner
	}
	return typ, entity
}
