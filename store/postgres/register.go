package postgres

import (
	"cmp"
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app open postgres:// URLs.
func init() { drivers.Stores["postgres"] = driverWith(nil) }

func driverWith(login drivers.Login) drivers.Store {
	return drivers.Store{
		Open: func(ctx context.Context, url string) (store.Store, error) {
			return Open(ctx, Config{URL: url, login: login})
		},
		OpenExisting: func(ctx context.Context, url string) (store.Store, error) {
			return Open(ctx, Config{URL: url, NoMigrate: true, login: login})
		},
		NewName: func(ctx context.Context, url string, matches func(string) bool) (string, error) {
			return newSchema(ctx, Config{URL: url, login: login}, matches)
		},
		OpenSQL: func(url string) (*sql.DB, error) {
			return openSQL(url, stdlib.OptionBeforeConnect(beforeConnect(login)))
		},
		OpenBackup:   openBackup,
		OpenTarget:   openCopyTarget,
		OpenReader:   openCopyReader,
		MigrationSQL: migrationSQL,
		Clusters:     clusterNames,
		WithLogin:    driverWith,
	}
}

// newSchema connects only if the schema's name matches. It leaves an invalid URL for Open to report.
func newSchema(ctx context.Context, c Config, matches func(string) bool) (string, error) {
	parsed, _ := pgx.ParseConfig(c.URL)
	if parsed == nil {
		return "", nil
	}
	name, _ := parameter(parsed.RuntimeParams, drivers.SchemaParameter)
	if !matches(name) {
		return "", nil
	}
	s, err := newStore(ctx, c)
	if err != nil {
		return "", err
	}
	defer s.Close()
	version, err := migrator{s.control, s.schema}.version(ctx)
	if err != nil || version > 0 {
		return "", err
	}
	return name, nil
}

// beforeConnect returns the hook that gives each new connection the current credentials.
func beforeConnect(login drivers.Login) func(context.Context, *pgx.ConnConfig) error {
	return func(_ context.Context, c *pgx.ConnConfig) error {
		applyLogin(login, c)
		return nil
	}
}

func applyLogin(login drivers.Login, c *pgx.ConnConfig) {
	if login == nil {
		return
	}
	user, password := login.Credentials()
	c.Database = cmp.Or(c.Database, c.User) // the server's default, which must not follow a new user
	c.User, c.Password = cmp.Or(user, c.User), cmp.Or(password, c.Password)
}

func clusterNames(ctx context.Context, db store.Store, limit int) (names []string, err error) {
	q := script{replication: unconfirmed}
	var name string
	q.add(`SELECT name FROM clusters ORDER BY name LIMIT $1`, int64(limit)).into(&name).each(func() { names = append(names, name) })
	err = db.(*Store).query(ctx, "list", "clusters", &q)
	return names, err
}
