package projection

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
)

// Of declares a projection of a type's events, for entity.Join. That joins it after the types, as
// [Join] or [In] would. Call those instead if you need the [Projection], as for a rebuild.
func Of[S any](t *entity.Type[S], c Config) entity.Joinable {
	return declare(c, func(ctx context.Context) (source Source, isJoined bool) {
		if t == nil {
			return nil, false
		}
		client := t.From(ctx)
		return client, client != nil
	})
}

//go:noinline
func declare(c Config, find func(context.Context) (source Source, isJoined bool)) entity.Joinable {
	return entityhook.AfterTypes(func(ctx context.Context, host entity.Host) (err error) {
		source, isJoined := find(ctx)
		if !isJoined {
			return fmt.Errorf("join projection %.100q: %w: pass its type to entity.Join too", c.Name, entity.ErrNotJoined)
		}
		if sandbox, ok := host.(*entity.Sandbox); ok {
			_, err = In(sandbox, source, c)
		} else {
			_, err = Join(host.(*troupe.Node), source, c)
		}
		return err
	})
}
