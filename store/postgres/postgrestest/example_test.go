package postgrestest_test

import (
	"testing"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

func ExampleNew() {
	var t *testing.T // the running test
	url := postgrestest.New(t).PgBouncer(t, "transaction")
	t.Log(url) // pass it to postgres.Open
}
