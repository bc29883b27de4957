package entity

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/txn"
)

// StrictFind makes [Index.Find] on the type's indexes fail in a transaction whose commit cannot check what it has read.
// That is so on a store that is no store.Isolator, such as Cassandra. The error
// matches [ErrTemporary]. Without the option, Find then reads unchecked and warns once.
func StrictFind() Option { return func(o *settings) { o.strictFind = true } }

const uncheckedFind = "the commit cannot check what Find has read, because the store is no store.Isolator"

// overlayFor returns what a Find must read through, or nil. from is the running method, or nil.
func overlayFor(ctx context.Context, from *call, d *index.Definition, in *client) (*index.Overlay, error) {
	if from == nil || from.scope == nil || !from.running() {
		return nil, nil
	}
	scope := from.scope.(*txn.Scope)
	switch {
	case scope.ChecksReads():
	case in.of.settings.strictFind:
		return nil, fmt.Errorf("%w: %v has StrictFind, and %s", ErrTemporary, d, uncheckedFind)
	default:
		from.site.uncheckedFind.Do(func() {
			from.site.log.Warn(uncheckedFind, slog.String("type", d.Type), slog.String("index", d.Name), slog.String("advice", "use a unique index, or entity.StrictFind"))
		})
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
