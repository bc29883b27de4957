-- +goose Up

-- A READ MUST LOCK ITS TABLES BEFORE IT TAKES ITS SNAPSHOT
--
-- pg_repack, and an ALTER TABLE that rewrites a table, replace its rows with copies that older snapshots cannot see. A
-- plain statement is safe, as is one in a VOLATILE function, because it takes its snapshot once it has its locks. A STABLE
-- function uses its caller's snapshot, so the caller must already have locked every table that the function reads:
--
--   journal_read_locked  is called only by journal_read_all, which takes the locks.
--   journal_progress     is called only by scripts that begin with a lock on projection_offsets.
--   position             is called by a trigger on its table, and by a cleanup that a result that is too low only delays.

-- The pages of different entities are independent, so they need no common snapshot.
ALTER FUNCTION inbox_pages VOLATILE;

ALTER FUNCTION journal_read_all RENAME TO journal_read_locked;

-- journal_read_all has the arguments and results that migration 25 describes. All answers still come from one snapshot,
-- which an index's rows and its status need. It locks only the tables that the questions read, so that the maintenance of
-- one table delays no reads of others.
-- +goose StatementBegin
CREATE FUNCTION journal_read_all(
	_cluster text, payload bytea, loads journal_load_query[], results journal_typed_key[], shard_keys journal_typed_key[],
	ascending journal_index_range[], descending journal_index_range[], room bigint, share bigint
) RETURNS TABLE (r_question int, r_kind text, r_seq bigint, r_checksum bigint, r_name text, r_data bytea, r_a bigint, r_b bigint, r_key bytea)
LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true);
BEGIN
	IF loads IS NOT NULL THEN
		LOCK journal_events, journal_snapshots, journal_floors, journal_results IN ACCESS SHARE MODE;
	ELSIF results IS NOT NULL THEN
		LOCK journal_results IN ACCESS SHARE MODE;
	END IF;
	IF shard_keys IS NOT NULL THEN
		LOCK shards, state IN ACCESS SHARE MODE;
	END IF;
	IF ascending IS NOT NULL OR descending IS NOT NULL THEN
		LOCK journal_index_entries IN ACCESS SHARE MODE;
	END IF;
	RETURN QUERY SELECT * FROM journal_read_locked(_cluster, payload, loads, results, shard_keys, ascending, descending, room, share);
END
$$;

-- Running nodes call the new function at once, so it gets the grants of the one that had its name.
DO $$
DECLARE
	role text;
BEGIN
	FOR role IN SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
		FROM pg_proc, aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE oid = 'journal_read_locked'::regproc
	LOOP
		EXECUTE 'GRANT EXECUTE ON FUNCTION journal_read_all TO ' || role;
	END LOOP;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_read_all;
ALTER FUNCTION journal_read_locked RENAME TO journal_read_all;
ALTER FUNCTION inbox_pages STABLE;
