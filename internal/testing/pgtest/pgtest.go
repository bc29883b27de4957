// Package pgtest starts PostgreSQL for the tests of the group [tier.Postgres]. Package postgrestest,
// which applications use, starts it whenever it is installed.
package pgtest

import (
	"flag"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// New starts a server that is removed when the test ends.
func New(t testing.TB) *postgrestest.Server {
	t.Helper()
	tier.Need(t, tier.Postgres)
	s, err := postgrestest.Start()
	Require(t, err)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Start starts a server in TestMain, unless no test or benchmark can use it. Each test passes the
// error to [Require].
func Start() (*postgrestest.Server, error) {
	flag.Parse()
	benchmarks := flag.Lookup("test.bench").Value.String() != ""
	if !benchmarks && !tier.Enabled(tier.Postgres) {
		return nil, postgrestest.ErrUnavailable
	}
	return postgrestest.Start()
}

// Require skips the test unless its group is enabled, and then fails it unless err is nil.
func Require(t testing.TB, err error) {
	t.Helper()
	tier.Need(t, tier.Postgres)
	if err != nil {
		t.Fatal(err)
	}
}
