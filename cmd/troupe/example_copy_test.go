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

// The example needs a server, so it runs here.
func TestCopyExample(t *testing.T) {
	c := newCopying(t, pgtest.New(t))
	c.path, c.schema = filepath.Join(t.TempDir(), "shop.db"), "troupe"
	want := c.seedFile()
	t.Chdir(filepath.Dir(c.path))
	t.Setenv("DATABASE_URL", c.url)
	Example_copy()
	c.equal("contents", c.contents(c.target()), want)
}
