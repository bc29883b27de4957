-- +goose Up

-- Shared markers and promises (see store.Arbiter), and functions for the statements that transactions use most. The
-- server keeps the plans of a function's statements, also behind a pooler.
--
-- A shared marker is a row of journal_results whose type and entity are '-'. In the order of locks of migration 17,
-- shared markers follow the last type, by key. A commit that checks a promise shares the lock of the promise's shard,
-- and a commit that revokes one has that lock exclusively.

CREATE TYPE journal_marker AS (key text, ttl_ms bigint, at int, len int);
CREATE TYPE journal_promise AS (write int, key text, type text, entity text, seq bigint);

-- The inputs of journal_apply_states. A step applies the elements from low to high of one array.
CREATE TYPE journal_step_kind AS ENUM ('shards', 'results', 'added', 'replaced');
CREATE TYPE journal_step AS (kind journal_step_kind, low int, high int);
CREATE TYPE journal_typed_tenure AS (type text, shard text, term bigint, n bigint);
CREATE TYPE journal_typed_head AS (type text, entity text, after bigint);
CREATE TYPE journal_typed_result AS (type text, entity text, key text, ttl_ms bigint, at int, len int);
CREATE TYPE journal_typed_state AS (
	type text, entity text, after bigint, seq bigint, origin bigint, checksum bigint, name text, at int, len int,
	hint tid -- the address of the state that it replaces, or (0,0) if that is unknown
);

-- +goose StatementBegin
-- Stores the markers of transactions. If one exists, the unique violation rolls back the commit.
CREATE FUNCTION journal_mark(_cluster text, payload bytea, markers journal_marker[]) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	_now timestamptz := clock();
BEGIN
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	SELECT _cluster, '-', '-', key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(markers);
	RETURN true;
END
$$;

-- Stores the markers of an owner's earlier call of journal_apply, unless that was refused. A marker that exists is kept.
CREATE FUNCTION journal_mark_after(b journal_batch, payload bytea, markers journal_marker[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	SELECT b.cluster, '-', '-', key, clock() + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(markers)
	WHERE EXISTS (SELECT FROM journal_batches WHERE writer = b.writer AND batch = b.number) ON CONFLICT DO NOTHING;
END
$$;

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

-- Is journal_apply for transactions that store only states and results, for all their types at once. The steps must be
-- in the order of locks. It explains no mismatch: it raises TR005, and the caller then uses journal_apply.
-- It returns the new addresses of the replaced states.
CREATE FUNCTION journal_apply_states(
	_cluster text, _writer text, _previous bigint, _number bigint, payload bytea, steps journal_step[], tenures journal_typed_tenure[],
	results journal_typed_result[], added journal_typed_state[], replaced journal_typed_state[], heads journal_typed_head[],
	promises journal_promise[], markers journal_marker[]
) RETURNS SETOF tid LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
	_now timestamptz := clock();
	step journal_step;
	done bigint;
	ok boolean;
BEGIN
	-- A batch of transactions is never repeated or abandoned, so no other commit wants its writer's row.
	IF _previous = 0 THEN
		done := journal_last_batch(_writer);
	END IF;
	UPDATE journal_batches SET batch = _number, written = now() WHERE writer = _writer AND batch = _previous;
	ok := FOUND;
	FOREACH step IN ARRAY steps LOOP
		EXIT WHEN NOT ok;
		IF step.kind = 'shards' THEN
			PERFORM FROM unnest(tenures[step.low:step.high]) t, LATERAL (
				SELECT FROM shards WHERE cluster = _cluster AND type = t.type AND shard = t.shard AND term = t.term AND n = t.n FOR SHARE) s;
		ELSIF step.kind = 'replaced' THEN
			RETURN QUERY UPDATE journal_snapshots stored
			SET seq = s.seq, origin = s.origin, checksum = s.checksum, name = s.name, data = substr(payload, s.at, s.len)
			FROM (
				SELECT *, coalesce(nullif(hint, '(0,0)'), (SELECT ctid FROM journal_snapshots WHERE entity = r.entity AND type = r.type AND cluster = _cluster)) AS address
				FROM unnest(replaced[step.low:step.high]) r
				WHERE (SELECT true FROM journal_events WHERE entity = r.entity AND type = r.type AND cluster = _cluster AND seq > r.after LIMIT 1) IS NULL OFFSET 0
			) s WHERE stored.ctid = s.address AND (stored.entity = s.entity AND stored.type = s.type AND stored.cluster = _cluster AND stored.seq = s.after) IS TRUE
			RETURNING stored.ctid;
		ELSIF step.kind = 'results' THEN
			INSERT INTO journal_results (cluster, type, entity, key, expires, data)
			SELECT _cluster, type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results[step.low:step.high]);
		ELSE
			INSERT INTO journal_snapshots (cluster, type, entity, seq, origin, checksum, name, data)
			SELECT _cluster, type, entity, seq, origin, checksum, name, substr(payload, at, len) FROM unnest(added[step.low:step.high]) a
			WHERE (SELECT true FROM journal_events WHERE entity = a.entity AND type = a.type AND cluster = _cluster LIMIT 1) IS NULL;
		END IF;
		GET DIAGNOSTICS done = ROW_COUNT;
		ok := done = step.high - step.low + 1;
	END LOOP;
	IF ok AND heads IS NOT NULL THEN
		PERFORM FROM unnest(heads) h WHERE h.after <> greatest(0,
			(SELECT seq FROM journal_events WHERE entity = h.entity AND type = h.type AND cluster = _cluster AND seq >= h.after ORDER BY seq DESC LIMIT 1),
			(SELECT seq FROM journal_snapshots WHERE entity = h.entity AND type = h.type AND cluster = _cluster));
		ok := NOT FOUND;
	END IF;
	IF ok AND promises IS NOT NULL THEN
		ok := journal_check_promises(_cluster, promises) IS NULL;
	END IF;
	IF NOT ok THEN
		RAISE 'a shard, an entity or a promise is not as expected' USING ERRCODE = 'TR005';
	END IF;
	ok := journal_mark(_cluster, payload, markers);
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

CREATE FUNCTION journal_read_results(_cluster text, types text[], entities text[], keys text[])
RETURNS TABLE (r_command bigint, r_key text, r_data bytea) LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan_read();
BEGIN
	RETURN QUERY SELECT q.i, q.key, r.data FROM unnest(types, entities, keys) WITH ORDINALITY q(type, entity, key, i),
	LATERAL (SELECT data FROM journal_results WHERE cluster = _cluster AND type = q.type AND entity = q.entity AND key = q.key LIMIT 1) r;
END
$$;

-- Returns one key of a shard. Each Find reads its index's record in this way.
CREATE FUNCTION journal_read_key(_cluster text, _type text, _shard text, _key text)
RETURNS TABLE (r_revision bigint, r_term bigint, r_n bigint, r_value bytea) LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan_read();
BEGIN
	RETURN QUERY SELECT coalesce(v.revision, s.deleted), coalesce(v.term, 0), coalesce(v.n, 0), v.value
	FROM shards s LEFT JOIN LATERAL (SELECT * FROM state WHERE shard = s.id AND key = _key LIMIT 1) v ON true
	WHERE s.cluster = _cluster AND s.type = _type AND s.shard = _shard;
END
$$;

-- Returns a page of an index. See migration 15.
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

-- Returns the reads whose digests differ, counted from 1 and followed by 0, or NULL. Bounds and digests are in hex.
CREATE FUNCTION journal_check_reads(
	_cluster text, types text[], names text[], lows text[], highs text[], afters text[], backwards boolean[], sizes int[], digests text[]
) RETURNS bigint[] LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
BEGIN
	RETURN (SELECT array_agg(r.i) || 0::bigint
		FROM unnest(types, names, lows, highs, afters, backwards, sizes, digests) WITH ORDINALITY r(type, name, low, high, after, backward, size, digest, i)
		WHERE decode(r.digest, 'hex') <> (
			SELECT sha256(coalesce(string_agg(
				int4send(length(r_key)) || r_key || int4send(length(textsend(r_entity))) || textsend(r_entity) || int4send(length(r_value)) || r_value, ''), ''))
			FROM journal_read_index(_cluster, r.type, r.name, decode(r.low, 'hex'), decode(r.high, 'hex'), r.after, r.backward, r.size))
		HAVING count(*) > 0);
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_mark, journal_mark_after, journal_check_promises, journal_apply_states, journal_plan_read,
	journal_read_key, journal_read_results, journal_read_index, journal_check_reads;
DROP TYPE journal_marker, journal_promise, journal_step, journal_step_kind,
	journal_typed_tenure, journal_typed_head, journal_typed_result, journal_typed_state;
