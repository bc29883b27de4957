package postgres

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
)

const (
	defaultSchema = "troupe"
	maxNameBytes  = 63 // the server shortens a longer name, so two could name one schema
)

// A schemaChoice is what a configuration says about schemas.
type schemaChoice struct {
	named      string // empty for the default
	searchPath string // of the connection string, without spaces
}

// parameter returns a setting of a connection, which may also be given as options=-c NAME=VALUE.
func parameter(params map[string]string, name string) (value string, given bool) {
	value, given = params[name]
	option := regexp.MustCompile(regexp.QuoteMeta(name) + `=((?:\\.|\S)*)`).FindStringSubmatch(params["options"])
	if given || option == nil {
		return value, given
	}
	return strings.ReplaceAll(option[1], `\ `, " "), true
}

// chooseSchema combines a configured schema with the parameters of a connection. It removes Troupe's own
// parameter, which a pooler would refuse.
func chooseSchema(configured string, params map[string]string) (schemaChoice, error) {
	inURL, given := parameter(params, drivers.SchemaParameter)
	delete(params, drivers.SchemaParameter)
	path, _ := parameter(params, "search_path")
	for name := range params {
		// The server accepts any name with a dot, so a misspelling would select the default schema.
		if strings.HasPrefix(strings.ToLower(name), "troupe.") {
			return schemaChoice{}, fmt.Errorf("%w: unknown parameter %.40q: use %s", store.ErrBadArgument, name, drivers.SchemaParameter)
		}
	}
	switch {
	case given && (inURL == "" || len(inURL) > maxNameBytes || strings.TrimSpace(inURL) != inURL || strings.Contains(inURL, ",")):
		return schemaChoice{}, fmt.Errorf("%w: %s must be one name of 1 to %d bytes", store.ErrBadArgument, drivers.SchemaParameter, maxNameBytes)
	case given && configured != "" && configured != inURL:
		return schemaChoice{}, fmt.Errorf("%w: the schema is set to %q, and to %q in the URL: set it once", store.ErrBadArgument, configured, inURL)
	}
	return schemaChoice{cmp.Or(configured, inURL), strings.ReplaceAll(path, " ", "")}, nil
}

func (c schemaChoice) schema() string { return cmp.Or(c.named, defaultSchema) }

const chooseAdvice = "add " + drivers.SchemaParameter + "=" + defaultSchema + " to the URL to use the data in that schema, or " +
	drivers.SchemaParameter + "=NAME for separate data (Config.Schema and -store-schema do the same)"

// admit refuses a node that relies on its search_path to keep it apart from a cluster's other nodes. The first
// node records its path in a lease that never expires, because all releases leave that alone.
func (c schemaChoice) admit(ctx context.Context, db pool, cluster string, log *slog.Logger) error {
	if c.schema() != defaultSchema {
		return nil
	}
	var recorded string
	name, read := "troupe.search_path/"+cluster, script{replication: unconfirmed}
	found := read.add(`SELECT owner FROM leases WHERE name = $1`, name).into(&recorded)
	err := db.run(ctx, &read)
	if err == nil && found.rows == 0 {
		write := script{replication: alwaysWrites}
		write.add(`INSERT INTO leases (name, owner, token, until) VALUES ($1, $2, 1, '2200-01-01')
			ON CONFLICT (name) DO UPDATE SET token = 1 RETURNING owner`, name, c.searchPath).into(&recorded)
		err = db.run(ctx, &write)
	}
	switch {
	case c.named != "":
	case err != nil && c.searchPath == "": // a node may start during an outage
		return fmt.Errorf("%w: %w", startup.ErrUnchecked, err)
	case err != nil:
		return unknown("compare the search_path of cluster", cluster, err)
	case recorded != c.searchPath:
		return fmt.Errorf("%w: cluster %q uses schema %q under search_path %q, and this node has %q, which does not select another schema: %s",
			store.ErrBadArgument, cluster, defaultSchema, recorded, c.searchPath, chooseAdvice)
	case c.searchPath != "":
		log.Warn("search_path does not select Troupe's schema", slog.String("search_path", c.searchPath),
			slog.String("schema", defaultSchema), slog.String("act", chooseAdvice))
	}
	return nil
}

// appendToPath is the expression that adds the schema %s to the end of the search path.
const appendToPath = `concat_ws(', ', nullif(current_setting('search_path'), ''), quote_ident(%s))`

// extendPath adds a named schema to a session's search path, and names it for the outbox's trigger. It leaves the
// session of a pooler alone, because other clients get that session too.
func (c schemaChoice) extendPath(ctx context.Context, conn *pgx.Conn) error {
	if c.named == "" {
		return nil
	}
	if own, err := isOwnSession(ctx, conn); !own {
		return err
	}
	query := plainQuery(`SELECT set_config('search_path', `+fmt.Sprintf(appendToPath, "$1")+`, false), set_config($2, $1, false)`,
		literal(c.named), literal(drivers.SchemaParameter))
	return conn.PgConn().Exec(ctx, query).Close()
}
