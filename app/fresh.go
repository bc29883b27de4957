package app

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/startup"
)

// This file refuses the starts that would create an empty store or cluster although there is a sign
// that the service's data is elsewhere. Such a service looks healthy, and its new data is hard to
// merge with the old.

// A defaultStore is the SQLite file that a service uses because no setting names a store.
type defaultStore struct {
	database Database
	variable string // one that names another database, if any
}

// checkNewFile refuses to create the default file beside a database variable or another store.
func (c Config) checkNewFile(ctx context.Context) error {
	if c.Database.url != c.defaultStore.database.url { // a setting or the program has chosen
		return nil
	}
	file := strings.TrimPrefix(c.Database.String(), "sqlite:")
	if info, err := os.Stat(file); err == nil && info.Size() > 0 {
		return nil
	}
	if name := c.defaultStore.variable; name != "" {
		return fmt.Errorf("%s is set, but Troupe does not read it, and would store its data in the new file %s; pass one of:\n"+
			"\t-store \"$%[1]s\"  to use that database\n"+
			"\t-store sqlite:%[2]s  to create the file", name, file)
	}
	if other := c.Database.storeBeside(ctx, file); other != "" {
		return fmt.Errorf("the service would start empty in the new file %s, although %s is a store, as after a change of Service.Name; pass one of:\n"+
			"\t-store sqlite:%[2]s -cluster %[3]s  to use that data\n"+
			"\t-store sqlite:%[1]s  to create the file", file, other, strings.TrimSuffix(other, ".db"))
	}
	return nil
}

// storeBeside returns a store in the working directory that may be the default file of another
// Service.Name, or "". It opens files only to read them.
func (d Database) storeBeside(ctx context.Context, own string) string {
	open := d.opener().OpenSource
	entries, _ := os.ReadDir(".") // a directory that cannot be listed gives no sign
	for _, e := range entries {
		if open == nil || e.Name() == own || !strings.HasSuffix(e.Name(), ".db") {
			continue
		}
		if source, err := open(ctx, "sqlite:"+e.Name()); err == nil {
			_ = source.Close() // nothing was written
			return e.Name()
		}
	}
	return ""
}

// newClusterError gives a node's refusal of a new cluster the names of the flags.
func newClusterError(e *startup.NewClusterError) error {
	return UsageError{fmt.Errorf("-cluster: %q would start empty, because the store has only the data of %.80q, as after a change of Service.Name; pass one of:\n"+
		"\t-cluster %s  to use that data\n"+
		"\t-new-cluster %[1]s  to add a cluster", e.Name, e.Others, e.Others[0])}
}
