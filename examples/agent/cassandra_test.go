//go:build acceptance && unix

package main

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// TestCassandra is the fault test with another store. Its dump covers only the SQL database.
func TestCassandra(t *testing.T) {
	url := "cassandra://" + servertest.StartCassandra(t).Address + "/agent?replication=1"
	db, err := cassandra.Open(t.Context(), cassandra.Config{URL: url}) // creates the tables
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	chatUnderFaults(t, url, postgrestest.New(t).URL())
}
