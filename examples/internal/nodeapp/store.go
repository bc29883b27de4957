package nodeapp

import (
	"context"
	"strings"

	"github.com/troupe-go/troupe/examples/dadbot/settings"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

// A Database is one that -store names. It is opened when the node starts.
type Database func(ctx context.Context) (store.Store, error)

// ParseStore reads a database as -store names it. What it says of a wrong one
// shows no password.
func ParseStore(text string) (Database, error) {
	const use = "use sqlite:FILE or postgres://USER@HOST/DATABASE"
	kind, rest, named := strings.Cut(text, ":")
	switch {
	case strings.ContainsAny(kind, "=@;") || !named && strings.Contains(text, " "):
		return nil, BadUsage("-store: this is no URL: %s", use)
	case !named:
		return nil, BadUsage("-store: %.40q names no database: %s", text, use)
	case kind == "sqlite" && (rest == "" || strings.HasPrefix(rest, "//")):
		return nil, BadUsage("-store: write the file as it is, such as sqlite:troupe.db or sqlite:/var/lib/troupe.db")
	case kind == "sqlite":
		return func(ctx context.Context) (store.Store, error) {
			return sqlite.Open(ctx, sqlite.Config{Path: rest})
		}, nil
	case (kind == "postgres" || kind == "postgresql") && strings.HasPrefix(rest, "//"):
		return func(ctx context.Context) (store.Store, error) {
			return postgres.Open(ctx, postgres.Config{URL: text})
		}, nil
	case kind == "postgres" || kind == "postgresql":
		return nil, BadUsage("-store: write // behind %s:, as in postgres://USER@HOST/DATABASE", kind)
	default:
		return nil, BadUsage("-store: %.40q is unknown%s", kind, settings.Suggest(kind, []string{"sqlite", "postgres"}, use))
	}
}
