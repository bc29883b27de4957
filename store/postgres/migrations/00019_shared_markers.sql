-- Shared markers and promises, and functions for the statements that transactions use most. The server keeps the plans of
-- a function's statements, also behind a pooler.
--
-- A shared marker is a row of journal_results whose type and entity are '-'. A commit that checks a promise shares the lock
-- of the promise's shard, and a commit that revokes one has that lock exclusively.

CREATE TYPE journal_promise AS (write int, key text, type text, entity text, seq bigint);

CREATE TYPE journal_typed_tenure AS (type text, shard text, term bigint, n bigint);
CREATE TYPE journal_typed_result AS (type text, entity text, key text, ttl_ms bigint, at int, len int);

-- Returns the writes with a promise that is revoked, or whose state the database has lost, followed by -1. It returns
-- NULL if there are none. The caller has locked the shards of the promises, and has checked their epochs.
CREATE FUNCTION journal_check_promises(_cluster text, promises journal_promise[]) RETURNS int[] LANGUAGE plpgsql AS $$
BEGIN
	RETURN (SELECT array_agg(p.write) || -1 FROM unnest(promises) p
		WHERE (SELECT true FROM journal_results WHERE entity = '-' AND type = '-' AND cluster = _cluster AND key = p.key) OR coalesce(
			(SELECT true FROM journal_snapshots WHERE entity = p.entity AND type = p.type AND cluster = _cluster AND seq >= p.seq),
			(SELECT true FROM journal_events WHERE entity = p.entity AND type = p.type AND cluster = _cluster AND seq >= p.seq LIMIT 1),
			p.seq <= 0) IS FALSE
		HAVING count(*) > 0);
END
$$;

-- Is journal_plan for a function that returns text or bytes.
CREATE FUNCTION journal_plan_read() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	IF current_setting('bytea_output') <> 'hex' OR pg_client_encoding() <> getdatabaseencoding() THEN
		PERFORM set_config('bytea_output', 'hex', true), set_config('client_encoding', getdatabaseencoding(), true);
	END IF;
	RETURN journal_plan();
END
$$;

-- Returns a page of an index.
CREATE FUNCTION journal_read_index(_cluster text, _type text, _name text, low bytea, high bytea, _after text, backward boolean, size bigint)
RETURNS TABLE (r_key bytea, r_entity text, r_value bytea) LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan_read() || set_config('enable_sort', 'off', true);
BEGIN
	IF backward THEN
		RETURN QUERY SELECT key, entity, value FROM journal_index_entries WHERE cluster = _cluster AND type = _type AND name = _name AND length(key) > 0
			AND (key, entity) < (high, _after) AND key >= low ORDER BY key DESC, entity DESC LIMIT size;
	ELSE
		RETURN QUERY SELECT key, entity, value FROM journal_index_entries WHERE cluster = _cluster AND type = _type AND name = _name AND length(key) > 0
			AND (key, entity) > (low, _after) AND key < high ORDER BY key, entity LIMIT size;
	END IF;
	setting := set_config('enable_sort', 'on', true);
END
$$;
