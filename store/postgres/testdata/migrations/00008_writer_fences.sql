-- +goose Up

-- A shard is bound to one writer, which numbers its events without touching the shard's row. A
-- change of the shard's epoch or writer waits for that writer's commit and raises its fence.

-- Running nodes queue behind ALTER TABLE, so give up if a backup or a long query holds the table.
SET LOCAL lock_timeout = '2s';
ALTER TABLE shards ADD COLUMN writer text COLLATE "C";
ALTER TABLE shards RENAME position TO position_floor; -- the last position, unless an event has a higher one

CREATE TABLE journal_fences (
	writer text COLLATE "C" NOT NULL PRIMARY KEY,
	fence  bigint           NOT NULL -- rises when the writer loses a shard
);

-- One row for each writer. Its key changes with each commit, so a commit never reads the dead
-- versions that an old snapshot keeps.
CREATE TABLE journal_batches (
	writer  text COLLATE "C" NOT NULL,
	batch   bigint           NOT NULL, -- the last one committed
	written timestamptz      NOT NULL,
	PRIMARY KEY (writer, batch)
) WITH (vacuum_truncate = false);

-- PostgreSQL reads s.position as position(s), so earlier releases still see a shard's last position.
-- +goose StatementBegin
CREATE FUNCTION "position"(s shards) RETURNS bigint LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
	RETURN coalesce((SELECT position FROM journal_events WHERE shard = s.id AND position > s.position_floor
		ORDER BY position DESC LIMIT 1), s.position_floor);
END
$$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE FUNCTION journal_unbind() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	UPDATE journal_fences SET fence = fence + 1 WHERE writer = OLD.writer;
	IF TG_OP = 'DELETE' THEN
		RETURN OLD;
	END IF;
	NEW.writer := nullif(NEW.writer, OLD.writer);
	RETURN NEW;
END
$$;
-- +goose StatementEnd

CREATE TRIGGER journal_unbind BEFORE UPDATE ON shards FOR EACH ROW
WHEN (OLD.writer IS NOT NULL AND (OLD.term, OLD.n, OLD.writer) IS DISTINCT FROM (NEW.term, NEW.n, NEW.writer))
EXECUTE FUNCTION journal_unbind();
CREATE TRIGGER journal_unbind_deleted BEFORE DELETE ON shards FOR EACH ROW EXECUTE FUNCTION journal_unbind();

-- As in version 5, and the position of a shard's newest event outlives that event.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_retain() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
DECLARE
	gone record;
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_retained
	SELECT shard, position, entity, seq, written, checksum, name, data FROM deleted e
	WHERE EXISTS (
		SELECT FROM projections p WHERE p.cluster = e.cluster AND p.type = e.type AND p.mode <> 'retired'
		AND e.position > coalesce((SELECT position FROM projection_offsets WHERE projection = p.id AND shard = e.shard), 0))
	ON CONFLICT DO NOTHING;
	FOR gone IN SELECT shard, max(position) AS position FROM deleted GROUP BY shard LOOP
		UPDATE shards s SET position_floor = gone.position WHERE id = gone.shard AND s.position < gone.position;
	END LOOP;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- A commit calls the functions that it needs, in the order below. Arrays with the same prefix are
-- the columns of one list; each *_at and *_len pair selects bytes of the payload. The error TR005
-- means that the writer's knowledge was outdated and that it should try again without it.

-- Keeps a plan that is made for an empty table from scanning a full one, until the transaction ends.
-- +goose StatementBegin
CREATE FUNCTION journal_plan() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true)
		|| set_config('enable_hashjoin', 'off', true) || set_config('enable_mergejoin', 'off', true);
END
$$;
-- +goose StatementEnd

-- Registers a writer, waits for its commit in flight, and returns the number of its last batch.
-- +goose StatementBegin
CREATE FUNCTION journal_last(_writer text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	last bigint;
BEGIN
	INSERT INTO journal_fences VALUES (_writer, 0) ON CONFLICT DO NOTHING;
	SELECT batch INTO last FROM journal_batches WHERE writer = _writer ORDER BY batch DESC LIMIT 1 FOR UPDATE;
	IF NOT FOUND THEN
		INSERT INTO journal_batches VALUES (_writer, 0, now());
	END IF;
	RETURN coalesce(last, 0);
END
$$;
-- +goose StatementEnd

-- Returns NULL if the epochs and sequence numbers are the stored ones, and otherwise those that differ.
-- +goose StatementBegin
CREATE FUNCTION journal_check(
	_cluster text, _type text, _writer text, _previous bigint,
	t_shard text[], t_term bigint[], t_n bigint[], w_entity text[], w_after bigint[]
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	planned text := journal_plan();
	epochs text;
	heads text;
	last bigint;
BEGIN
	SELECT string_agg(concat_ws(' ', t.i - 1, coalesce(s.term, 0), coalesce(s.n, 0)), ' ') INTO epochs
	FROM unnest(t_shard, t_term, t_n) WITH ORDINALITY t(shard, term, n, i)
	LEFT JOIN LATERAL (SELECT term, n FROM shards WHERE cluster = _cluster AND type = _type AND shard = t.shard LIMIT 1) s ON true
	WHERE (s.term, s.n) IS DISTINCT FROM (t.term, t.n);

	SELECT string_agg(concat_ws(' ', w.i - 1, w.head), ' ') INTO heads
	FROM (
		SELECT w.*, greatest(0,
			-- Without a lower bound, the probe compares every entry of the entity on its index page.
			coalesce(
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster AND seq >= w.after
					ORDER BY seq DESC LIMIT 1),
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster
					ORDER BY seq DESC LIMIT 1)),
			(SELECT seq FROM journal_snapshots WHERE entity = w.entity AND type = _type AND cluster = _cluster)) AS head
		FROM unnest(w_entity, w_after) WITH ORDINALITY w(entity, after, i) OFFSET 0
	) w WHERE w.head <> w.after;

	IF epochs IS NULL AND heads IS NULL THEN
		RETURN NULL;
	END IF;
	last := journal_last(_writer); -- a repeated batch conflicts with itself
	RETURN CASE WHEN last = _previous THEN concat('epochs ', epochs, ';heads ', heads) ELSE 'last ' || last END;
END
$$;
-- +goose StatementEnd

-- Returns those of the shards that are not bound to the writer, or NULL.
-- +goose StatementBegin
CREATE FUNCTION journal_lost(_writer text, bound bigint[]) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN (SELECT string_agg(b::text, ' ') FROM unnest(bound) b
		WHERE (SELECT writer FROM shards WHERE id = b) IS DISTINCT FROM _writer);
END
$$;
-- +goose StatementEnd

-- Records the batch and returns NULL, if it directly follows _previous, no shard was lost and no
-- acknowledged message is missing.
-- +goose StatementBegin
CREATE FUNCTION journal_begin(_writer text, _previous bigint, _batch bigint, _fence bigint, bound bigint[], missing_mail text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	planned text := journal_plan();
	lost text;
	last bigint;
BEGIN
	LOOP
		UPDATE journal_batches SET batch = _batch, written = now() WHERE writer = _writer AND batch = _previous
			AND missing_mail IS NULL AND (lost IS NOT NULL OR EXISTS (SELECT FROM journal_fences WHERE writer = _writer AND fence = _fence));
		IF FOUND THEN
			RETURN NULL;
		END IF;
		last := journal_last(_writer);
		IF last <> _previous THEN
			RETURN 'last ' || last;
		ELSIF missing_mail IS NOT NULL THEN
			RETURN 'mail ' || missing_mail;
		END IF;
		lost := coalesce(journal_lost(_writer, bound), '');
		IF lost <> '' THEN
			RETURN 'lost ' || lost;
		END IF;
	END LOOP;
END
$$;
-- +goose StatementEnd

-- An event of a shard that is not bound yet has shard 0 and its number within the batch.
-- +goose StatementBegin
CREATE FUNCTION journal_add_events(
	_cluster text, _type text, payload bytea,
	e_entity text[], e_seq bigint[], e_name text[], e_sum bigint[], e_at int[], e_len int[], e_shard bigint[], e_position bigint[]
) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
	SELECT _cluster, _type, entity, seq, shard, position, sum, name, substr(payload, at, len)
	FROM (SELECT unnest(e_entity), unnest(e_seq), unnest(e_name), unnest(e_sum), unnest(e_at), unnest(e_len),
		unnest(e_shard), unnest(e_position)) e(entity, seq, name, sum, at, len, shard, position);
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- Returns the addresses of the rows. In a bound shard, the fence rules out a concurrent change.
-- +goose StatementBegin
CREATE FUNCTION journal_add_snapshots(
	_cluster text, _type text, payload bytea,
	s_entity text[], s_seq bigint[], s_name text[], s_sum bigint[], s_at int[], s_len int[], s_origin bigint[], s_after bigint[],
	unbound boolean
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	addresses tid[];
BEGIN
	WITH written AS (
		INSERT INTO journal_snapshots AS stored (cluster, type, entity, seq, origin, checksum, name, data)
		SELECT _cluster, _type, entity, seq, origin, sum, name, substr(payload, at, len)
		FROM unnest(s_entity, s_seq, s_name, s_sum, s_at, s_len, s_origin) s(entity, seq, name, sum, at, len, origin)
		ON CONFLICT (entity, type, cluster) DO UPDATE SET seq = excluded.seq, origin = excluded.origin,
			checksum = excluded.checksum, name = excluded.name, data = excluded.data
		WHERE NOT unbound OR stored.seq <= s_after[array_position(s_entity, stored.entity)]
		RETURNING ctid
	) SELECT array_agg(ctid) INTO addresses FROM written;
	IF cardinality(addresses) IS DISTINCT FROM cardinality(s_entity) THEN
		RAISE 'a snapshot was changed concurrently' USING ERRCODE = 'TR005';
	END IF;
	RETURN 'added ' || array_to_string(addresses, ' ');
END
$$;
-- +goose StatementEnd

-- Finds each row by its address, because the index would lead through all of its dead versions.
-- +goose StatementBegin
CREATE FUNCTION journal_replace_snapshots(
	_cluster text, _type text, payload bytea,
	s_entity text[], s_seq bigint[], s_name text[], s_sum bigint[], s_at int[], s_len int[], s_origin bigint[], s_after bigint[],
	s_address tid[]
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	addresses tid[];
BEGIN
	WITH written AS (
		UPDATE journal_snapshots stored
		SET seq = s.seq, origin = s.origin, checksum = s.sum, name = s.name, data = substr(payload, s.at, s.len)
		FROM (SELECT unnest(s_entity), unnest(s_seq), unnest(s_name), unnest(s_sum), unnest(s_at), unnest(s_len),
			unnest(s_origin), unnest(s_after), unnest(s_address)) s(entity, seq, name, sum, at, len, origin, after, address)
		WHERE stored.ctid = s.address
			AND (stored.entity = s.entity AND stored.type = _type AND stored.cluster = _cluster AND stored.seq = s.after) IS TRUE
		RETURNING stored.ctid
	) SELECT array_agg(ctid) INTO addresses FROM written;
	IF cardinality(addresses) IS DISTINCT FROM cardinality(s_entity) THEN
		RAISE 'a snapshot has moved' USING ERRCODE = 'TR005';
	END IF;
	RETURN 'replaced ' || array_to_string(addresses, ' ');
END
$$;
-- +goose StatementEnd

-- ON CONFLICT probes the index a second time, so it is used only after a unique violation.
-- +goose StatementBegin
CREATE FUNCTION journal_add_results(
	_cluster text, _type text, payload bytea, r_entity text[], r_key text[], r_ttl bigint[], r_at int[], r_len int[], may_exist boolean
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	_now timestamptz := clock();
BEGIN
	IF may_exist THEN
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT _cluster, _type, entity, key, _now + ttl * interval '1 millisecond', substr(payload, at, len)
		FROM unnest(r_entity, r_key, r_ttl, r_at, r_len) r(entity, key, ttl, at, len) ON CONFLICT DO NOTHING;
	ELSE
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT _cluster, _type, entity, key, _now + ttl * interval '1 millisecond', substr(payload, at, len)
		FROM (SELECT unnest(r_entity), unnest(r_key), unnest(r_ttl), unnest(r_at), unnest(r_len)) r(entity, key, ttl, at, len);
	END IF;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- Events that have no position yet are left for a second call, after journal_bind.
-- +goose StatementBegin
CREATE FUNCTION journal_prune(_cluster text, _type text, p_entity text[], p_seq bigint[]) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	FOR i IN 1 .. cardinality(p_entity) LOOP
		DELETE FROM journal_events
		WHERE entity = p_entity[i] AND type = _type AND cluster = _cluster AND seq <= p_seq[i] AND shard <> 0;
	END LOOP;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- Binds shards to the writer, gives their new events positions, and returns each shard's ID and its
-- last position before the batch. It runs after the writes, so that a slow one holds no shared lock.
-- The order of locks is shards, then fences, as in a claim.
-- +goose StatementBegin
CREATE FUNCTION journal_bind(
	_cluster text, _type text, _writer text, t_shard text[], t_term bigint[], t_n bigint[],
	w_entity text[], w_after bigint[], w_snapshot bigint[], w_tenure int[]
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	ids bigint[];
	bases bigint[];
	writers text[];
BEGIN
	SELECT array_agg(s.id ORDER BY t.i), array_agg(s.writer) INTO ids, writers
	FROM (SELECT * FROM unnest(t_shard, t_term, t_n) WITH ORDINALITY t(shard, term, n, i) ORDER BY shard OFFSET 0) t,
	LATERAL (SELECT id, writer FROM shards
		WHERE cluster = _cluster AND type = _type AND shard = t.shard AND term = t.term AND n = t.n FOR NO KEY UPDATE) s;
	IF cardinality(ids) IS DISTINCT FROM cardinality(t_shard) THEN
		RAISE 'a shard was claimed concurrently' USING ERRCODE = 'TR005';
	END IF;
	PERFORM FROM journal_fences WHERE writer = ANY (writers || _writer) ORDER BY writer FOR NO KEY UPDATE;
	UPDATE shards SET writer = _writer WHERE id = ANY (ids) AND writer IS DISTINCT FROM _writer;

	IF EXISTS (SELECT FROM unnest(w_entity, w_after, w_snapshot) w(entity, after, snapshot) WHERE coalesce(
		(SELECT true FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster AND seq > w.after AND shard <> 0 LIMIT 1),
		(SELECT seq > greatest(w.after, w.snapshot) FROM journal_snapshots WHERE entity = w.entity AND type = _type AND cluster = _cluster)))
	THEN
		RAISE 'an entity was changed concurrently' USING ERRCODE = 'TR005';
	END IF;
	SELECT array_agg((SELECT s.position FROM shards s WHERE id = b.id) ORDER BY i) INTO bases FROM unnest(ids) WITH ORDINALITY b(id, i);
	FOR i IN 1 .. cardinality(w_entity) LOOP
		UPDATE journal_events SET shard = ids[w_tenure[i]], position = bases[w_tenure[i]] + position
		WHERE entity = w_entity[i] AND type = _type AND cluster = _cluster AND seq > w_after[i];
	END LOOP;
	RETURN 'bound ' || (SELECT string_agg(id || ' ' || base, ' ' ORDER BY i) FROM unnest(ids, bases) WITH ORDINALITY b(id, base, i));
END
$$;
-- +goose StatementEnd

-- Locks out claims until the transaction ends, confirms the bindings, and returns the fence.
-- +goose StatementBegin
CREATE FUNCTION journal_end(_writer text, _fence bigint, bound bigint[]) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	latest bigint;
BEGIN
	SELECT fence INTO STRICT latest FROM journal_fences WHERE writer = _writer FOR SHARE;
	IF latest <> _fence AND journal_lost(_writer, bound) IS NOT NULL THEN
		RAISE 'a shard was lost during the commit' USING ERRCODE = 'TR005';
	END IF;
	RETURN 'fence ' || latest;
END
$$;
-- +goose StatementEnd

-- The commit of earlier releases. It takes each shard from its writer, and otherwise is as in version 4.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_commit(
	_cluster text, _type text, _writer text, _batch bigint, payload bytea,
	t_shard text[], t_term bigint[], t_n bigint[], t_events int[],
	w_entity text[], w_tenure int[], w_after bigint[],
	e_entity text[], e_seq bigint[], e_name text[], e_sum bigint[], e_at int[], e_len int[], e_tenure int[], e_offset int[],
	s_entity text[], s_seq bigint[], s_name text[], s_sum bigint[], s_at int[], s_len int[], s_origin bigint[], s_prune bigint[],
	r_entity text[], r_key text[], r_ttl bigint[], r_at int[], r_len int[]
) RETURNS boolean LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off
AS $$
DECLARE
	ids bigint[];
	bases bigint[];
	_id bigint;
	_base bigint;
	refused text;
BEGIN
	-- This also waits for an earlier attempt at the same batch.
	INSERT INTO journal_writers AS w VALUES (_writer, _batch, now())
	ON CONFLICT (writer) DO UPDATE SET batch = _batch, written = now() WHERE w.batch < _batch;
	IF NOT FOUND THEN
		RETURN false;
	END IF;

	FOR i IN 1 .. cardinality(t_shard) LOOP
		SELECT id INTO _id FROM shards
		WHERE cluster = _cluster AND type = _type AND shard = t_shard[i] AND term = t_term[i] AND n = t_n[i] FOR NO KEY UPDATE;
		UPDATE shards SET writer = NULL WHERE id = _id AND writer IS NOT NULL;
		SELECT s.position INTO _base FROM shards s WHERE id = _id;
		ids[i] := coalesce(_id, 0);
		bases[i] := coalesce(_base, 0);
	END LOOP;

	SELECT string_agg(concat_ws(' ', w.i - 1, w.head, w.tenure), ',') INTO refused
	FROM (
		SELECT w.*, greatest(0,
			-- Without a lower bound, the probe compares every entry of the entity on its index page.
			coalesce(
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster AND seq >= w.after
					ORDER BY seq DESC LIMIT 1),
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster
					ORDER BY seq DESC LIMIT 1)),
			(SELECT seq FROM journal_snapshots WHERE entity = w.entity AND type = _type AND cluster = _cluster)) AS head
		FROM unnest(w_entity, w_tenure, w_after) WITH ORDINALITY w(entity, tenure, after, i) OFFSET 0
	) w WHERE w.head <> w.after OR ids[w.tenure] = 0;
	IF refused IS NOT NULL THEN
		-- For each refused write: its index, the entity's sequence number, its tenure, the shard's epoch.
		SELECT string_agg(r || ' ' || coalesce((SELECT term || ' ' || n FROM shards
			WHERE cluster = _cluster AND type = _type AND shard = t_shard[split_part(r, ' ', 3)::int]), '0 0'), ',')
		INTO refused FROM unnest(string_to_array(refused, ',')) r;
		RAISE 'journal writes refused' USING ERRCODE = 'TR001', DETAIL = refused;
	END IF;

	IF cardinality(e_entity) > 0 THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT _cluster, _type, entity, seq, ids[tenure], bases[tenure] + off, sum, name, substr(payload, at, len)
		FROM (SELECT unnest(e_entity), unnest(e_seq), unnest(e_name), unnest(e_sum), unnest(e_at), unnest(e_len),
			unnest(e_tenure), unnest(e_offset)) e(entity, seq, name, sum, at, len, tenure, off);
	END IF;
	IF cardinality(s_entity) > 0 THEN
		INSERT INTO journal_snapshots (cluster, type, entity, seq, origin, checksum, name, data)
		SELECT _cluster, _type, entity, seq, origin, sum, name, substr(payload, at, len)
		FROM unnest(s_entity, s_seq, s_name, s_sum, s_at, s_len, s_origin) s(entity, seq, name, sum, at, len, origin)
		ON CONFLICT (entity, type, cluster) DO UPDATE SET seq = excluded.seq, origin = excluded.origin,
			checksum = excluded.checksum, name = excluded.name, data = excluded.data;
		FOR i IN 1 .. cardinality(s_entity) LOOP
			CONTINUE WHEN s_prune[i] = 0;
			DELETE FROM journal_events WHERE entity = s_entity[i] AND type = _type AND cluster = _cluster AND seq <= s_prune[i];
		END LOOP;
	END IF;
	IF cardinality(r_entity) > 0 THEN
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT _cluster, _type, entity, key, (SELECT clock()) + ttl * interval '1 millisecond', substr(payload, at, len)
		FROM unnest(r_entity, r_key, r_ttl, r_at, r_len) r(entity, key, ttl, at, len)
		ON CONFLICT DO NOTHING;
	END IF;
	RETURN true;
END
$$;
-- +goose StatementEnd

-- +goose Down

UPDATE shards s SET position_floor = s.position;
DROP FUNCTION journal_unbind CASCADE;
DROP FUNCTION "position"(shards), journal_plan, journal_last, journal_check, journal_lost, journal_begin, journal_add_events,
	journal_add_snapshots, journal_replace_snapshots, journal_add_results, journal_prune, journal_bind, journal_end;
DROP TABLE journal_batches, journal_fences;
ALTER TABLE shards DROP COLUMN writer;
ALTER TABLE shards RENAME position_floor TO position;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_retain() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_retained
	SELECT shard, position, entity, seq, written, checksum, name, data FROM deleted e
	WHERE EXISTS (
		SELECT FROM projections p WHERE p.cluster = e.cluster AND p.type = e.type AND p.mode <> 'retired'
		AND e.position > coalesce((SELECT position FROM projection_offsets WHERE projection = p.id AND shard = e.shard), 0))
	ON CONFLICT DO NOTHING;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_commit(
	_cluster text, _type text, _writer text, _batch bigint, payload bytea,
	t_shard text[], t_term bigint[], t_n bigint[], t_events int[],
	w_entity text[], w_tenure int[], w_after bigint[],
	e_entity text[], e_seq bigint[], e_name text[], e_sum bigint[], e_at int[], e_len int[], e_tenure int[], e_offset int[],
	s_entity text[], s_seq bigint[], s_name text[], s_sum bigint[], s_at int[], s_len int[], s_origin bigint[], s_prune bigint[],
	r_entity text[], r_key text[], r_ttl bigint[], r_at int[], r_len int[]
) RETURNS boolean LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off
AS $$
DECLARE
	ids bigint[];
	bases bigint[];
	_id bigint;
	_base bigint;
	refused text;
BEGIN
	-- This also waits for an earlier attempt at the same batch.
	INSERT INTO journal_writers AS w VALUES (_writer, _batch, now())
	ON CONFLICT (writer) DO UPDATE SET batch = _batch, written = now() WHERE w.batch < _batch;
	IF NOT FOUND THEN
		RETURN false;
	END IF;

	-- One update checks the epoch, locks out claims and reserves positions.
	FOR i IN 1 .. cardinality(t_shard) LOOP
		UPDATE shards SET position = position + t_events[i]
		WHERE cluster = _cluster AND type = _type AND shard = t_shard[i] AND term = t_term[i] AND n = t_n[i]
		RETURNING id, position - t_events[i] INTO _id, _base;
		ids[i] := coalesce(_id, 0);
		bases[i] := coalesce(_base, 0);
	END LOOP;

	SELECT string_agg(concat_ws(' ', w.i - 1, w.head, w.tenure), ',') INTO refused
	FROM (
		SELECT w.*, greatest(0,
			-- Without a lower bound, the probe compares every entry of the entity on its index page.
			coalesce(
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster AND seq >= w.after
					ORDER BY seq DESC LIMIT 1),
				(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster
					ORDER BY seq DESC LIMIT 1)),
			(SELECT seq FROM journal_snapshots WHERE entity = w.entity AND type = _type AND cluster = _cluster)) AS head
		FROM unnest(w_entity, w_tenure, w_after) WITH ORDINALITY w(entity, tenure, after, i) OFFSET 0
	) w WHERE w.head <> w.after OR ids[w.tenure] = 0;
	IF refused IS NOT NULL THEN
		-- For each refused write: its index, the entity's sequence number, its tenure, the shard's epoch.
		SELECT string_agg(r || ' ' || coalesce((SELECT term || ' ' || n FROM shards
			WHERE cluster = _cluster AND type = _type AND shard = t_shard[split_part(r, ' ', 3)::int]), '0 0'), ',')
		INTO refused FROM unnest(string_to_array(refused, ',')) r;
		RAISE 'journal writes refused' USING ERRCODE = 'TR001', DETAIL = refused;
	END IF;

	IF cardinality(e_entity) > 0 THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT _cluster, _type, entity, seq, ids[tenure], bases[tenure] + off, sum, name, substr(payload, at, len)
		FROM (SELECT unnest(e_entity), unnest(e_seq), unnest(e_name), unnest(e_sum), unnest(e_at), unnest(e_len),
			unnest(e_tenure), unnest(e_offset)) e(entity, seq, name, sum, at, len, tenure, off);
	END IF;
	IF cardinality(s_entity) > 0 THEN
		INSERT INTO journal_snapshots (cluster, type, entity, seq, origin, checksum, name, data)
		SELECT _cluster, _type, entity, seq, origin, sum, name, substr(payload, at, len)
		FROM unnest(s_entity, s_seq, s_name, s_sum, s_at, s_len, s_origin) s(entity, seq, name, sum, at, len, origin)
		ON CONFLICT (entity, type, cluster) DO UPDATE SET seq = excluded.seq, origin = excluded.origin,
			checksum = excluded.checksum, name = excluded.name, data = excluded.data;
		FOR i IN 1 .. cardinality(s_entity) LOOP
			CONTINUE WHEN s_prune[i] = 0;
			DELETE FROM journal_events WHERE entity = s_entity[i] AND type = _type AND cluster = _cluster AND seq <= s_prune[i];
		END LOOP;
	END IF;
	IF cardinality(r_entity) > 0 THEN
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT _cluster, _type, entity, key, (SELECT clock()) + ttl * interval '1 millisecond', substr(payload, at, len)
		FROM unnest(r_entity, r_key, r_ttl, r_at, r_len) r(entity, key, ttl, at, len)
		ON CONFLICT DO NOTHING;
	END IF;
	RETURN true;
END
$$;
-- +goose StatementEnd
