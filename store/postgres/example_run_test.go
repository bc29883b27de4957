//go:build full || acceptance

package postgres_test

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// The examples need a server, so they run here. They panic on any error.
func TestExamples(t *testing.T) {
	server := pgtest.New(t)
	t.Setenv("ADMIN_DATABASE_URL", server.URL())
	t.Setenv("DATABASE_URL", server.PgBouncer(t, "transaction"))
	ExampleMigrate()
	ExampleOpen_pool()
}
