package cassandra

import (
	"context"
	"fmt"
	"strings"
)

// A gate says which releases may open a keyspace. It is the name of the column "bucket" in troupe_archive. Every
// release selects by that column when it opens the keyspace, so one that does not know a name fails before it writes.
// Only a copy renames the column.
type gate string

const (
	openToAll     gate = "bucket"
	closedForCopy gate = "bucket_of_unfinished_copy"
	// openSince011 protects the data that earlier releases would misread: see mailHeader.Former and coordination.SQLLeaseKey.
	openSince011 gate = "bucket_since_release_0_11"
)

// passGate refuses a keyspace that this release must not use.
func (db *database) passGate(ctx context.Context) error {
	found := openToAll // a server that lacks the table yet reports that in the next query
	it := db.Session.Query(`SELECT column_name FROM system_schema.columns WHERE keyspace_name = ? AND table_name = 'troupe_archive'`,
		db.Keyspace).IterContext(ctx)
	for name := ""; it.Scan(&name); {
		if strings.HasPrefix(name, string(openToAll)) {
			found = gate(name)
		}
	}
	err := it.Close()
	switch {
	case err != nil:
		return fmt.Errorf("read the columns of troupe_archive: %w", err)
	case found == closedForCopy:
		return fmt.Errorf(`"troupe copy" into this keyspace is running or was interrupted: let it finish, or %s`, db.howToBeginAgain())
	case found != openToAll && found != openSince011:
		return fmt.Errorf("the keyspace needs a later release of Troupe, because troupe_archive has the column %s", found)
	}
	db.useGate(found)
	return nil
}

func (db *database) howToBeginAgain() string {
	return fmt.Sprintf("run DROP KEYSPACE %s, or drop all its troupe_ tables, and then repeat the copy", db.Keyspace)
}

// useGate must not run beside requests to the archive.
func (db *database) useGate(g gate) {
	table := archiveTable{db.Prefix + "archive", g}
	db.archive[eventPart], db.archive[tracePart] = table, table
}

// closeGate fails if another copy has closed it.
func (db *database) closeGate(ctx context.Context) error {
	db.useGate(closedForCopy)
	return db.Session.Query(fmt.Sprintf(`ALTER TABLE %sarchive RENAME %s TO %s`, db.Prefix, openToAll, closedForCopy)).ExecContext(ctx)
}

// openGate can be repeated.
func (db *database) openGate(ctx context.Context, to gate) error {
	return db.Session.Query(fmt.Sprintf(`ALTER TABLE %sarchive RENAME IF EXISTS %s TO %s`, db.Prefix, closedForCopy, to)).ExecContext(ctx)
}
