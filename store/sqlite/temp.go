package sqlite

import (
	"cmp"
	"os"
	"path/filepath"
)

// ensureTempDir has SQLite keep its temporary files beside a database if it could otherwise create none, as in a container
// without /tmp. Large deletions and sorts need such files. Memory cannot replace them, because the driver limits a
// connection to 256 MiB. The variable is the driver's only setting, and also serves the application's own connections.
func ensureTempDir(database string) {
	const variable = "SQLITE_TMPDIR"
	for i, dir := range []string{cmp.Or(os.Getenv(variable), os.TempDir()), os.TempDir(), filepath.Dir(database)} {
		probe, err := os.CreateTemp(dir, ".troupe-*")
		if err != nil {
			continue
		}
		_, _ = probe.Close(), os.Remove(probe.Name()) // at worst an empty file remains
		if i > 0 {
			_ = os.Setenv(variable, dir) // the name and the path are valid
		}
		return
	}
}
