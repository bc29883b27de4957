//go:build acceptance

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

// This file dumps and restores a Cassandra keyspace. Each cell keeps its timestamp, which the store uses as data,
// and the rest of its TTL. Tombstones are not kept.

func connect(s site, keyspace string) *gocql.Session {
	s.t.Helper()
	cluster := gocql.NewCluster(s.address)
	cluster.Keyspace, cluster.Timeout = keyspace, time.Minute
	session, err := cluster.CreateSession()
	check(s.t, err)
	s.t.Cleanup(session.Close)
	return session
}

func restoreKeyspace(s site) {
	const replication = ` WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}`
	check(s.t, connect(s, "").Query(`CREATE KEYSPACE `+s.keyspace+replication).Exec())
	session := connect(s, s.keyspace)
	for statement := range strings.Lines(s.read(dumpFile)) {
		// The comment keeps the driver from preparing each statement.
		check(s.t, session.Query("/**/ "+statement).Exec())
	}
}

// dumpKeyspace returns one statement a line.
func dumpKeyspace(s site) string {
	session := connect(s, s.keyspace)
	var statements []string
	var keyspace, kind, name, create string
	schema := session.Query(`DESCRIBE KEYSPACE`).Iter()
	for schema.Scan(&keyspace, &kind, &name, &create) {
		if kind == "table" {
			create = strings.NewReplacer(keyspace+".", "", "\n", "").Replace(create)
			statements = append(statements, create)
			statements = append(statements, dumpTable(s, session, name)...)
		}
	}
	check(s.t, schema.Close())
	return strings.Join(statements, "\n")
}

type cqlRow map[string]json.RawMessage

func dumpTable(s site, session *gocql.Session, table string) (statements []string) {
	var name, kind, text string
	var selected []string
	byKind := map[string][]string{}
	columns := session.Query(`SELECT column_name, kind FROM system_schema.columns WHERE keyspace_name = ? AND table_name = ?`, s.keyspace, table).Iter()
	for columns.Scan(&name, &kind) {
		byKind[kind] = append(byKind[kind], name)
		selected = append(selected, name)
		if kind == "regular" || kind == "static" {
			selected = append(selected, "writetime("+name+")", "ttl("+name+")")
		}
	}
	check(s.t, columns.Close())
	insert := func(writes map[string]cqlRow) {
		for using, cells := range writes {
			statements = append(statements, cells.insert(table, using))
		}
	}
	partitionKey := byKind["partition_key"]
	primaryKey := slices.Concat(partitionKey, byKind["clustering"])
	rows := session.Query(`SELECT JSON ` + strings.Join(selected, ", ") + ` FROM ` + table).PageSize(10).Iter()
	for rows.Scan(&text) {
		var row cqlRow
		check(s.t, json.Unmarshal([]byte(text), &row))
		maps.DeleteFunc(row, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
		insert(row.writes(partitionKey, byKind["static"]))
		writes, key := row.writes(primaryKey, byKind["regular"]), row.only(primaryKey)
		if onlyKey := len(writes) == 0 && len(key) == len(primaryKey); onlyKey {
			writes["TIMESTAMP 1"] = key // its timestamp cannot be read
		}
		insert(writes)
	}
	check(s.t, rows.Close())
	slices.Sort(statements)
	return slices.Compact(statements) // each row repeats the static cells
}

// insert names its columns, because INSERT JSON cannot write only static ones.
func (r cqlRow) insert(table, using string) string {
	var values []string
	names := slices.Sorted(maps.Keys(r))
	for _, name := range names {
		values = append(values, "fromJson('"+strings.ReplaceAll(string(r[name]), "'", "''")+"')")
	}
	return fmt.Sprintf(`INSERT INTO %s (%s) VALUES (%s) USING %s`, table, strings.Join(names, ","), strings.Join(values, ","), using)
}

func (r cqlRow) only(columns []string) cqlRow {
	kept := maps.Clone(r)
	maps.DeleteFunc(kept, func(name string, _ json.RawMessage) bool { return !slices.Contains(columns, name) })
	return kept
}

// writes groups cells by their USING clause, and adds the key to each group.
func (r cqlRow) writes(key, columns []string) map[string]cqlRow {
	writes := map[string]cqlRow{}
	for name, value := range r.only(columns) {
		using := "TIMESTAMP " + string(r["writetime("+name+")"])
		if ttl, expires := r["ttl("+name+")"]; expires {
			using += " AND TTL " + string(ttl)
		}
		if writes[using] == nil {
			writes[using] = r.only(key)
		}
		writes[using][name] = value
	}
	return writes
}
