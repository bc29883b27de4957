package postgres

import (
	"context"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/pgtables"
	"github.com/troupe-go/troupe/store/driver"
)

// A privilegeWatch knows what the store's role lacks, and which tables are open to a data API.
type privilegeWatch struct {
	catalog pool
	schema  string
	found   atomic.Value // a []driver.Problem
}

// missingGrants is an expression for the statements that give the current role what it lacks in schema $1.
func missingGrants() string {
	return `(SELECT coalesce(string_agg(format('GRANT %s %s TO %I;', what, objects, current_user), ' ' ORDER BY what DESC), '') FROM (
	SELECT what, string_agg(object, ', ' ORDER BY object) AS objects FROM pg_namespace n, LATERAL (
		SELECT 'USAGE ON SCHEMA', quote_ident(nspname) WHERE NOT has_schema_privilege(n.oid, 'USAGE')
		UNION
		SELECT what, format('%I.%I', nspname, relname) FROM pg_class c, LATERAL (SELECT CASE
			WHEN relname = ANY ` + objects().Tables + ` THEN 'SELECT, INSERT, UPDATE, DELETE'
			WHEN relname = ANY ` + objects().Sequences + ` THEN 'UPDATE'
			WHEN relname IN ('inbox_messages_id_seq', coalesce(` + versionTable + `, 'migrations')) THEN 'SELECT' END) x(needed),
			concat(needed, ' ON') what, unnest(string_to_array(needed, ', ')) one
		WHERE relnamespace = n.oid AND NOT has_table_privilege(c.oid, one)
		UNION
		SELECT 'EXECUTE ON ALL FUNCTIONS IN SCHEMA', quote_ident(nspname) FROM pg_proc p
		WHERE proname = ANY (` + objects().Functions + `::name[]) AND pronamespace = n.oid AND NOT has_function_privilege(p.oid, 'EXECUTE')
	) lacking(what, object) WHERE nspname = $1::name GROUP BY what) grants)`
}

// inspect reads the privileges, and returns the statements that grant the missing ones.
func (w *privilegeWatch) inspect(ctx context.Context) (grants string, err error) {
	var revocation string
	q := script{replication: unconfirmed}
	q.add(`SET LOCAL jit = off`)
	q.add(`SELECT `+missingGrants()+`, `+pgtables.Revocation(storeTables()), w.schema).into(&grants, &revocation)
	if err := w.catalog.run(ctx, &q); err != nil {
		return "", err
	}
	var found []driver.Problem
	if grants != "" {
		found = append(found, driver.Problem{Why: "the database role lacks privileges, so requests can fail, some only with a synchronous standby", Act: pgtables.AsOwner + grants})
	}
	if revocation != "" {
		found = append(found, driver.Problem{Why: pgtables.Exposed, Act: pgtables.AsOwner + revocation})
	}
	w.found.Store(found)
	return grants, nil
}

// follow returns when the privileges are right, or ctx ends.
func (w *privilegeWatch) follow(ctx context.Context) {
	for len(w.problems()) > 0 && ctx.Err() == nil {
		wake.Sleep(ctx, pgtables.RecheckEvery)
		_, _ = w.inspect(ctx) // an outage is reported by health
	}
}

func (w *privilegeWatch) problems() []driver.Problem {
	found, _ := w.found.Load().([]driver.Problem)
	return found
}
