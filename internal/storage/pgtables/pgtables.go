// Package pgtables creates Troupe's tables on PostgreSQL, and keeps them from the roles of a data API
// such as PostgREST. It needs no driver.
package pgtables

import (
	"fmt"
	"regexp"
	"strings"
)

var creation = regexp.MustCompile(`CREATE (?:OR REPLACE |UNLOGGED )?(TABLE|SEQUENCE|FUNCTION) (?:IF NOT EXISTS )?(\w+)`)

// Objects has the names that some statements create. Each field is an SQL array.
type Objects struct{ Tables, Sequences, Functions string }

// ObjectsOf returns what ddl creates.
func ObjectsOf(ddl string) Objects {
	names := map[string][]string{}
	for _, match := range creation.FindAllStringSubmatch(ddl, -1) {
		names[match[1]] = append(names[match[1]], match[2])
	}
	array := func(kind string) string { return "('{" + strings.Join(names[kind], ",") + "}'::text[])" }
	return Objects{array("TABLE"), array("SEQUENCE"), array("FUNCTION")}
}

// Literal quotes a string for use inside a dollar-quoted block.
func Literal(s string) string {
	return `E'` + strings.NewReplacer(`\`, `\\`, `'`, `''`, `$`, `\x24`).Replace(s) + `'`
}

// Revocation returns an expression for the statement that closes an SQL array of tables to the roles of a data
// API. Its value is empty if they are closed.
//
// Those roles are PUBLIC, anon, authenticated, and each role with default privileges that neither logs in
// nor is inherited by another user than the owner. The users and groups that an operator has given default
// privileges keep them, because nodes and backups run as those.
func Revocation(tables string) string { return revocationStart + tables + revocationEnd }

const revocationStart = `(SELECT coalesce('REVOKE ALL ON ' || string_agg(DISTINCT format('%s.%I', c.relnamespace::regnamespace, c.relname), ', ')
		|| ' FROM ' || string_agg(DISTINCT coalesce(quote_ident(r.rolname), 'PUBLIC'), ', ') || ';', '')
	FROM unnest(`

const revocationEnd = `) wanted
		JOIN pg_class t ON t.oid = to_regclass(wanted) AND NOT t.relrowsecurity
		JOIN pg_class c ON c.oid = ANY (t.oid || ARRAY(SELECT objid FROM pg_depend
			WHERE refclassid = 'pg_class'::regclass AND refobjid = t.oid AND classid = refclassid AND deptype = 'i'))
		CROSS JOIN aclexplode(c.relacl) a LEFT JOIN pg_roles r ON r.oid = a.grantee
	WHERE CASE
		WHEN a.grantee = 0 THEN c.oid = t.oid
		WHEN a.grantee = c.relowner OR r.rolname = current_user OR NOT has_schema_privilege(r.oid, c.relnamespace, 'USAGE') THEN false
		WHEN r.rolname IN ('anon', 'authenticated') THEN true
		ELSE EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl) d WHERE d.grantee = r.oid)
			AND NOT EXISTS (SELECT FROM pg_roles u
				WHERE u.rolcanlogin AND NOT u.rolsuper AND u.oid <> c.relowner AND pg_has_role(u.oid, r.oid, 'USAGE'))
	END)`

// Closing wraps PL/pgSQL statements that create some of the tables in a block that closes them. If an existing one is
// open, it changes no privilege, because something may depend on that. The node then reports them all.
func Closing(tables, statements string) string {
	return fmt.Sprintf(`DECLARE
	was_closed boolean := %[1]s = '';
BEGIN
%[2]s;
	IF was_closed THEN
		EXECUTE %[1]s;
	END IF;
END`, Revocation(tables), statements)
}

// Create returns a PL/pgSQL block that executes ddl, whose tables the application's connections find by their search
// path. Tables that exist stay where they are. New ones go to the store's schema if that is on the path. They are
// refused in public if another store has its own, because public precedes that store's schema on its search path.
func Create(ddl, storeSchema string) string {
	tables := ObjectsOf(ddl).Tables
	if strings.Contains(tables, "troupe_outbox") {
		ddl += ";" + outboxGuard
	}
	return fmt.Sprintf(`DECLARE
	callers_path text := current_setting('search_path');
	store_schema name := %s;
	first_table text := %s[1];
	home text := (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass(first_table));
	hidden name := (SELECT schemaname FROM pg_tables WHERE home IS NULL AND tablename IN (first_table, 'journal_events')
		AND schemaname <> 'public' GROUP BY schemaname HAVING count(*) = 2 LIMIT 1);
BEGIN
	IF home IS NULL AND store_schema = ANY (current_schemas(false)) THEN
		home := quote_ident(store_schema);
	ELSIF home IS NULL AND EXISTS (SELECT FROM pg_tables WHERE schemaname = store_schema AND tablename = first_table) THEN
		RAISE '%% exists in schema %%: add that schema to the search_path of this pool or its role', first_table, store_schema;
	END IF;
	IF hidden IS NOT NULL AND coalesce(home, current_schema()) = 'public' THEN
		RAISE 'a new %% in schema public would hide the one in schema %%: name a schema for this service with troupe.schema, and add it to the search_path of this pool or its role', first_table, hidden;
	END IF;
	PERFORM set_config('search_path', coalesce(home, callers_path), true);
%s;
	PERFORM set_config('search_path', callers_path, true);
END`, Literal(storeSchema), tables, Closing(tables, ddl))
}

// Do makes a block one statement, so that a node that freezes keeps no lock.
func Do(block string) string { return "DO $troupe$\n" + block + "\n$troupe$" }

// CheckSequences returns a block that fails if the sequence of a table's column id is behind its rows, with the
// statements that advance the sequences of all the tables. Each row of the query tables has a table's name, and a
// query for its highest ID. Only a sequence that the role may read is compared.
func CheckSequences(tables string) string {
	return `DECLARE
	t record;
	behind boolean := false;
	repair text[];
BEGIN
	FOR t IN SELECT format('%s.%I', relnamespace::regnamespace, relname) AS name, pg_get_serial_sequence(name, 'id') AS sequence, last_id
		FROM (` + tables + `) x(name, last_id) JOIN pg_class ON oid = to_regclass(name)
	LOOP
		repair := repair || format('SELECT setval(%L, greatest(max(id), nextval(%1$L))) FROM %s;', t.sequence, t.name);
		IF NOT behind AND has_sequence_privilege(t.sequence, 'SELECT') THEN
			EXECUTE format('SELECT ((%s) >= last_value + is_called::int) IS TRUE FROM %s', t.last_id, t.sequence) INTO behind;
		END IF;
	END LOOP;
	IF behind THEN
		RAISE 'sequences are behind their tables, as after logical replication, so messages would lose their order: stop all nodes, and execute as the owner of the tables: %',
			(SELECT string_agg(DISTINCT statement, ' ') FROM unnest(repair) statement);
	END IF;
END`
}
