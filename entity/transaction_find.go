package entity

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/txn"
)

// A findMode says what Find does in a transaction whose commit cannot check what it has read.
type findMode uint8

const (
	findUnset findMode = iota
	findStrict
	findUnchecked
)

// StrictFind makes [Index.Find] on the type's indexes fail in a transaction whose commit cannot check
// what it has read, as on Cassandra. The error matches [ErrTemporary]. On such a store, Join refuses
// a type that has an index and neither this option nor [UncheckedFind]. Choose StrictFind if no
// transaction queries the type's indexes. Neither option affects Find outside a transaction.
func StrictFind() Option { return func(o *settings) { o.find = findStrict } }

// UncheckedFind is the opposite of [StrictFind]: where the commit cannot check what [Index.Find] has
// read, a transaction reads unchecked. Two transactions can then both find a room free, and both book it.
func UncheckedFind() Option { return func(o *settings) { o.find = findUnchecked } }

const uncheckedFind = "this store cannot check at a transaction's commit what Find has read"

// checkFindMode demands the choice from every type with an index, because a transaction of any type,
// on any node, may query it.
func checkFindMode(t *definition, storeChecksReads bool) error {
	if len(t.indexes) == 0 || storeChecksReads || t.settings.find != findUnset {
		return nil
	}
	return fmt.Errorf("entity type %q has an index, and %s, so two transactions could both book one room; give the type one of these options:\n"+
		"\tentity.StrictFind()    // Find fails in a transaction; choose this if none uses it\n"+
		"\tentity.UncheckedFind() // Find reads unchecked in a transaction", t.name, uncheckedFind)
}

// overlayFor returns what a Find must read through, or nil. from is the running method, or nil.
func overlayFor(ctx context.Context, from *call, d *index.Definition, in *client) (*index.Overlay, error) {
	if from == nil || from.scope == nil || !from.running() {
		return nil, nil
	}
	scope := from.scope.(*txn.Scope)
	if !scope.ChecksReads() && in.of.settings.find != findUnchecked {
		return nil, fmt.Errorf("%w: %v has StrictFind, and %s", ErrTemporary, d, uncheckedFind)
	}
	o, err := scope.Overlay(ctx, d)
	if err == nil && from.site.name == d.Type {
		err = o.SetState(from.actor.Name(), stateSoFar(from))
	}
	return o, err
}

// stateSoFar returns the state that a running method would commit now, or nil if the entity would not exist.
func stateSoFar(method *call) any {
	if method.deleted {
		return nil
	}
	return method.tx.(*engine.Tx).Existing()
}
