//go:build acceptance

package compat

import (
	"database/sql"
	"fmt"
	"testing"
	"time"
)

// Release 0.13.0 has crashed after it had removed a member. Each version starts a cluster beside that verdict log, and
// removes a member too.
func TestAcceptanceVerdictLogAcrossReleases(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		s := b.restore(t, "0.13.0/verdicts")
		removeAMember(s, current)
		removeAMember(s, previous)
	})
}

// removeAMember kills one of three nodes, and the others once they have stored a verdict.
func removeAMember(s site, version string) {
	var nodes []*memberNode
	for range 3 {
		n := startMember(s, version, "")
		n.want(isUp, time.Minute)
		nodes = append(nodes, n)
	}
	before := verdicts(s)
	nodes[2].kill()
	eventually(s.t, "true", func() string { return fmt.Sprint(verdicts(s) != before) })
	nodes[1].kill()
	nodes[0].kill()
}

// verdicts returns the names of the log's entries.
func verdicts(s site) (names string) {
	driver, table := "sqlite3", "leases"
	if s.backend == onPostgres {
		driver, table = "pgx", "troupe.leases"
	}
	db, err := sql.Open(driver, s.url)
	check(s.t, err)
	defer db.Close()
	query := `SELECT coalesce(string_agg(name, ' ' ORDER BY name), '') FROM ` + table + ` WHERE name LIKE '%/verdicts/%'`
	check(s.t, db.QueryRowContext(s.t.Context(), query).Scan(&names))
	return names
}
