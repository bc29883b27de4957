package sqlite_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/troupe-go/troupe/store/sqlite"
)

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "troupe")
	if err != nil {
		panic(err)
	}
	// Use db as troupe.Config.Store, and close it after the node has stopped.
	db, err := sqlite.Open(context.Background(), sqlite.Config{Path: filepath.Join(dir, "app.db")})
	if err != nil {
		panic(err)
	}
	fmt.Println(db.Close(), os.RemoveAll(dir))
	// Output: <nil> <nil>
}
