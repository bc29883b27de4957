-- +goose Up

-- One row for each key that an entity has in an index. The free space lets a new value stay in its page.
CREATE TABLE journal_index_entries (
	cluster   text COLLATE "C" NOT NULL,
	type      text COLLATE "C" NOT NULL,
	entity    text COLLATE "C" NOT NULL,
	name      text COLLATE "C" NOT NULL,
	key       bytea NOT NULL,
	is_unique boolean NOT NULL,
	value     bytea NOT NULL,
	PRIMARY KEY (entity, name, type, cluster, key)
) WITH (fillfactor = 90, autovacuum_vacuum_scale_factor = 0.02);

-- The condition is always true. It keeps a plan that was made for an empty table from using this index to find an entity.
CREATE INDEX journal_index_entries_order ON journal_index_entries (name, type, cluster, key, entity) WHERE length(key) > 0;
CREATE UNIQUE INDEX journal_index_entries_unique ON journal_index_entries (key, name, type, cluster) WHERE is_unique;

-- Applies the index entries of a batch, after journal_write. If unique keys are taken, it raises TR006
-- with the numbers of their writes as the detail.
-- +goose StatementBegin
CREATE FUNCTION journal_index(
	_cluster text, _type text, payload bytea,
	d_entity text[], d_name text[], -- rows to delete
	v_entity text[], v_name text[], v_at int[], v_len int[], -- values to replace
	n_entity text[], n_name text[], n_at int[], n_len int[], n_key_at int[], n_key_len int[], -- new rows
	u_entity text[], u_name text[], u_at int[], u_len int[], u_key_at int[], u_key_len int[], u_write int[] -- new unique rows
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	inserted bigint;
BEGIN
	IF d_entity IS NOT NULL THEN
		DELETE FROM journal_index_entries WHERE ctid = ANY (ARRAY(
			SELECT e.ctid FROM (SELECT unnest(d_entity), unnest(d_name)) d(entity, name), LATERAL (
				SELECT ctid FROM journal_index_entries WHERE entity = d.entity AND name = d.name AND type = _type AND cluster = _cluster OFFSET 0) e));
	END IF;
	FOR i IN 1 .. coalesce(cardinality(v_entity), 0) LOOP
		UPDATE journal_index_entries SET value = substr(payload, v_at[i], v_len[i])
		WHERE entity = v_entity[i] AND name = v_name[i] AND type = _type AND cluster = _cluster;
	END LOOP;
	IF n_entity IS NOT NULL THEN
		INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
		SELECT _cluster, _type, entity, name, substr(payload, key_at, key_len), false, substr(payload, at, len)
		FROM (SELECT unnest(n_entity), unnest(n_name), unnest(n_at), unnest(n_len), unnest(n_key_at), unnest(n_key_len)
		) n(entity, name, at, len, key_at, key_len);
	END IF;
	IF u_entity IS NULL THEN
		RETURN NULL;
	END IF;

	-- In the order of the keys, so that two batches do not wait for each other's new rows.
	INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
	SELECT _cluster, _type, entity, name, substr(payload, key_at, key_len), true, substr(payload, at, len)
	FROM (SELECT unnest(u_entity), unnest(u_name), unnest(u_at), unnest(u_len), unnest(u_key_at), unnest(u_key_len)
	) u(entity, name, at, len, key_at, key_len) ORDER BY 5, 4
	ON CONFLICT DO NOTHING;
	GET DIAGNOSTICS inserted = ROW_COUNT;
	IF inserted < cardinality(u_entity) THEN
		RAISE 'a unique key is taken' USING ERRCODE = 'TR006', DETAIL = (
			SELECT 'taken ' || coalesce(string_agg(write::text, ','), '')
			FROM (SELECT unnest(u_write), unnest(u_entity), unnest(u_name), unnest(u_key_at), unnest(u_key_len)) u(write, entity, name, at, len)
			WHERE (SELECT true FROM journal_index_entries WHERE entity = u.entity AND name = u.name AND type = _type AND cluster = _cluster
				AND key = substr(payload, u.at, u.len)) IS NULL);
	END IF;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_index;
DROP TABLE journal_index_entries;
-- Without its record, an index is built again.
DELETE FROM state WHERE shard IN (SELECT id FROM shards WHERE type = 'troupe.indexes');
