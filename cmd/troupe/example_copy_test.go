package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// troupe copy sqlite:shop.db "$DATABASE_URL"
func Example_copy() {
	args := []string{"copy", "sqlite:shop.db", os.Getenv("DATABASE_URL")}
	if run(context.Background(), nil, args, os.Stdin, os.Stdout, os.Stderr) != 0 {
		panic("the copy has failed")
	}
}

// troupe copy "$DATABASE_URL" 'cassandra://db1/shop?replication=3'
func Example_copyToCassandra() {
	args := []string{"copy", os.Getenv("DATABASE_URL"), os.Getenv("CASSANDRA_URL")}
	if run(context.Background(), nil, args, os.Stdin, os.Stdout, os.Stderr) != 0 {
		panic("the copy has failed")
	}
}

// The examples need servers, so they run here and in TestCassandraCopy.
func TestCopyExample(t *testing.T) {
	c := newCopying(t, pgtest.New(t))
	c.path, c.schema = filepath.Join(t.TempDir(), "shop.db"), "troupe"
	want := c.seedFile()
	t.Chdir(filepath.Dir(c.path))
	t.Setenv("DATABASE_URL", c.url)
	Example_copy()
	c.equal("contents", c.contents(c.target()), want)
}
