-- +goose Up

-- Running nodes queue behind ALTER TABLE, so give up if a backup or a long query holds the table.
SET LOCAL lock_timeout = '2s';
ALTER TABLE shards ADD COLUMN position bigint NOT NULL DEFAULT 0, -- of the shard's last event
	SET (fillfactor = 40);

CREATE TABLE journal_events (
	cluster  text COLLATE "C" NOT NULL,
	type     text COLLATE "C" NOT NULL,
	entity   text COLLATE "C" NOT NULL,
	seq      bigint           NOT NULL,
	shard    bigint           NOT NULL, -- shards.id
	position bigint           NOT NULL,
	written  timestamptz      NOT NULL DEFAULT now(),
	checksum bigint           NOT NULL,
	name     text             NOT NULL,
	data     bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster, seq)
);
CREATE INDEX journal_events_position ON journal_events (shard, position);

CREATE TABLE journal_snapshots (
	cluster  text COLLATE "C" NOT NULL,
	type     text COLLATE "C" NOT NULL,
	entity   text COLLATE "C" NOT NULL,
	seq      bigint           NOT NULL,
	origin   bigint           NOT NULL, -- seq of the entity's last deletion
	checksum bigint           NOT NULL,
	name     text             NOT NULL,
	data     bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster)
) WITH (fillfactor = 70);

CREATE TABLE journal_results (
	cluster text COLLATE "C" NOT NULL,
	type    text COLLATE "C" NOT NULL,
	entity  text COLLATE "C" NOT NULL,
	key     text COLLATE "C" NOT NULL,
	expires timestamptz      NOT NULL,
	data    bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster, key)
);
CREATE INDEX journal_results_expires ON journal_results (expires);

CREATE TABLE journal_writers (
	writer  text COLLATE "C" NOT NULL PRIMARY KEY,
	batch   bigint           NOT NULL, -- the last one committed
	written timestamptz      NOT NULL
);

-- Functions keep their plans without prepared statements, which a pooler may not support. Their
-- settings stop a plan made for an empty table from scanning a full one. Arrays with the same
-- prefix are the columns of one list; each *_at and *_len pair selects bytes of the payload.

-- +goose StatementBegin
CREATE FUNCTION journal_commit(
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

-- +goose Down

DROP FUNCTION journal_commit;
DROP TABLE journal_writers, journal_results, journal_snapshots, journal_events;
ALTER TABLE shards DROP COLUMN position, RESET (fillfactor);
