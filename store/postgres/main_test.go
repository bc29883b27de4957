package postgres

import (
	"fmt"
	"os"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

var shared *postgrestest.Server // of all tests, and set once, by TestMain

var errShared error // why shared is nil

func TestMain(m *testing.M) { os.Exit(withServer(m.Run)) }

func withServer(run func() int) int {
	s, err := pgtest.Start()
	if err != nil {
		errShared = err
		return run()
	}
	defer func() {
		if err := s.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "remove the PostgreSQL of our own:", err)
		}
	}()
	shared = s
	return run()
}
