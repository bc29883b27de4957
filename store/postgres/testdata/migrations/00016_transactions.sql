-- +goose Up

-- A transaction writes to shards that other writers use, so it locks their rows and binds none. A shared lock only
-- keeps claims out. An exclusive one, which positions need, also ends the shard's binding, and leaves '' as its writer.
--
-- If an epoch differs, it returns the tenures as stale_*, for journal_write to say which. e_offset numbers an event within its shard.
-- +goose StatementBegin
CREATE FUNCTION journal_lock(
	_cluster text, _type text, t_shard text[], t_term bigint[], t_n bigint[], t_exclusive boolean[], e_tenure int[], e_offset bigint[],
	OUT stale_shard text[], OUT stale_term bigint[], OUT stale_n bigint[], OUT e_shard bigint[], OUT e_position bigint[]
) LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
	ids bigint[];
	floors bigint[];
	bound bigint[];
	writers text[];
BEGIN
	-- In the order of journal_bind: shards, and then fences.
	SELECT array_agg(s.id ORDER BY t.i), array_agg(s.position_floor ORDER BY t.i),
		array_agg(s.id) FILTER (WHERE s.writer <> ''), array_agg(s.writer) FILTER (WHERE s.writer <> '')
	INTO ids, floors, bound, writers
	FROM (SELECT * FROM unnest(t_shard, t_term, t_n, t_exclusive) WITH ORDINALITY t(shard, term, n, exclusive, i) ORDER BY shard OFFSET 0) t,
	LATERAL (
		SELECT * FROM (SELECT id, position_floor, writer FROM shards
			WHERE t.exclusive AND cluster = _cluster AND type = _type AND shard = t.shard AND term = t.term AND n = t.n FOR NO KEY UPDATE) x
		UNION ALL
		SELECT id, 0, NULL FROM (SELECT id FROM shards
			WHERE NOT t.exclusive AND cluster = _cluster AND type = _type AND shard = t.shard AND term = t.term AND n = t.n FOR SHARE) x
	) s;
	IF cardinality(ids) IS DISTINCT FROM cardinality(t_shard) THEN
		SELECT t_shard, t_term, t_n INTO stale_shard, stale_term, stale_n;
		RETURN;
	END IF;
	IF bound IS NOT NULL THEN
		PERFORM FROM journal_fences WHERE writer = ANY (writers) ORDER BY writer FOR NO KEY UPDATE;
		UPDATE shards SET writer = '' WHERE id = ANY (bound);
	END IF;
	IF cardinality(e_tenure) > 0 THEN
		floors := ARRAY(SELECT coalesce((SELECT position FROM journal_events WHERE shard = s.id AND position > s.floor
			ORDER BY position DESC LIMIT 1), s.floor) FROM (SELECT unnest(ids), unnest(floors)) s(id, floor));
		SELECT array_agg(ids[tenure]), array_agg(floors[tenure] + place) INTO e_shard, e_position
		FROM (SELECT unnest(e_tenure), unnest(e_offset)) e(tenure, place);
	END IF;
END
$$;
-- +goose StatementEnd

-- Undoes the writes of earlier types, after journal_write has refused those of one.
-- +goose StatementBegin
CREATE FUNCTION journal_refuse(outcome text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RAISE 'a write of a transaction is refused' USING ERRCODE = 'TR007', DETAIL = outcome;
END
$$;
-- +goose StatementEnd

-- As in version 8, and adds the part "shared" if journal_lock has ended one of the bindings.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_lost(_writer text, bound bigint[]) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN (SELECT string_agg(id::text, ' ') || CASE WHEN bool_or(writer = '') THEN ';shared' ELSE '' END
		FROM (SELECT b AS id, (SELECT writer FROM shards WHERE id = b) FROM unnest(bound) b OFFSET 0) s WHERE writer IS DISTINCT FROM _writer);
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_lock, journal_refuse;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_lost(_writer text, bound bigint[]) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN (SELECT string_agg(b::text, ' ') FROM unnest(bound) b
		WHERE (SELECT writer FROM shards WHERE id = b) IS DISTINCT FROM _writer);
END
$$;
-- +goose StatementEnd
