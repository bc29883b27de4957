package postgres

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/store"
)

func TestErrorsShowNoPassword(t *testing.T) {
	// Each string names a host that does not resolve, or a socket in an empty directory.
	dir := t.TempDir()
	t.Setenv("PGHOST", dir)
	for _, text := range []string{
		"postgres://ann:hunter2@db:port/bank",
		"postgres://ann:hunter2@db/bank?sslmode=wrong",
		"postgres://ann:p@hunter2@db/bank",
		"postgres://ann:12/hunter2@db/bank",
		"postgres://ann:hunter2/x?y@db/bank",
		"postgres://ann:%hunter2@db/bank",
		"postgres://ann:hunter2",
		"postgres://db?password=p@hunter2",
		"postgres://db:1?password=p@hunter2",
		"postgres://db/bank?password=hunter2&sslmode=wrong",
		"postgres://db/bank?pass%77ord=hunter2&sslpassword=hunter2&port=x",
		"postgres://db/bank?Password=hunter2&port=x",
		"postgres://db/bank?password=p&hunter2",
		"postgres://db/bank&password=hunter2",
		"postgres://db/bank?user=ann?password=hunter2",
		"postgres://db/bank?user=ann;password=hunter2",
		" postgres://ann:hunter2@db/bank?sslmode=disable",
		"POSTGRES://ann:p:hunter2@db/bank",
		"postgresql+psycopg://ann:p@hunter2@db/bank",
		"jdbc:postgresql://db/bank?user=ann&password=hunter2",
		"ann:hunter2@db/bank",
		"host=db password=hunter2",
		"host=db password = hunter2 port=x",
		"host=db password='p\\' hunter2' port=x",
		"host=db password=p\\ hunter2 port=x",
		"host=db password=p hunter2 port=1",
		"host=db password=\"p hunter2\" port=1",
		"host=db password='p hunter2",
		"host=db password='p`: hunter2' port=x",
		"host=db sslpassword =\thunter2 pool_max_conns=x",
		"host=db PASSWORD=hunter2 port=x",
		"host=db user= password=hunter2",
		"host=db,password=hunter2",
		"Host=db;Pwd=hunter2;Port=x port=x",
		"dbname=postgres://ann:hunter2@db/bank",
	} {
		var errs []error
		if config, err := pgxpool.ParseConfig(text); err != nil {
			errs = []error{errOf(Open(t.Context(), Config{URL: text})), Migrate(t.Context(), Config{URL: text})}
		} else {
			config.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) {
				return nil, &net.DNSError{Err: "no such host", Name: host}
			}
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			must(t, err)
			errs = []error{errOf(Open(t.Context(), Config{Pool: pool})), Migrate(t.Context(), Config{Pool: pool})}
			pool.Close()
		}
		for _, err := range errs {
			if err == nil || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v; want an error without the password", text, err)
			}
		}
	}
}

func TestErrorsOfWellFormedStringsNameTheCause(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]string{
		"postgres://ann:hunter2@db/bank?sslmode=wrong":           "sslmode is invalid",
		"host=db password = 'hunter2 \\' x' port=x":              "invalid port",
		"postgres:///bank?user=a@b&password=hunter2&host=" + dir: dir,
		"user=ann password=hunter2 host=" + dir:                  dir,
	} {
		if _, err := Open(t.Context(), Config{URL: text}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v; want %q and no password", text, err, want)
		}
	}
	_, err := Open(t.Context(), Config{URL: "password=p hunter2 port=1"})
	if !errors.Is(err, store.ErrBadArgument) || !errors.As(err, new(*pgconn.ParseConfigError)) {
		t.Errorf("got %v; want ErrBadArgument and the driver's ParseConfigError", err)
	}
}
