-- Lets a role that has only privileges on the tables read the last message ID.
GRANT SELECT ON SEQUENCE inbox_messages_id_seq TO PUBLIC;

-- Returns the identity of the server and table, the last ID handed out and, with probe, the
-- transactions that may hold such an ID uncommitted. Those keep their locks on the table and the
-- sequence until their rows are visible. The ID must be read before the locks.
CREATE FUNCTION inbox_state(probe boolean) RETURNS text LANGUAGE plpgsql
AS $$
DECLARE
	last_id bigint := 0;
	inserters text;
BEGIN
	IF has_sequence_privilege('inbox_messages_id_seq'::regclass, 'SELECT') THEN
		last_id := coalesce(pg_sequence_last_value('inbox_messages_id_seq'::regclass), 0);
	END IF;
	IF probe THEN
		SELECT string_agg(virtualtransaction, ' ') INTO inserters FROM (
			SELECT virtualtransaction FROM pg_locks
			WHERE relation IN ('inbox_messages'::regclass, 'inbox_messages_id_seq'::regclass) AND mode = 'RowExclusiveLock'
				AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
			GROUP BY virtualtransaction HAVING min(relation) <> max(relation)
		) l;
	END IF;
	RETURN concat(date_part('epoch', pg_postmaster_start_time()), ' ', pg_relation_filepath('inbox_messages'), '|', last_id, '|', inserters);
END
$$;

-- Admits a batch if the messages above each entity's mark fit into its room. For each entity that
-- has messages it reports its index, first ID, whether it fits, and the messages and bytes above
-- the mark: all, and up to the horizon.
CREATE FUNCTION inbox_reserve(
	_cluster text, _type text, _writer text, _batch bigint, horizon bigint,
	e_entity text[], e_floor bigint[], e_mark bigint[], e_messages bigint[], e_bytes bigint[],
	OUT admitted boolean, OUT backlogs text
) LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
AS $$
DECLARE
	-- The batch number is part of the writer's key. Updates under one key would form a chain of row
	-- versions that every lookup follows, for as long as an old transaction is open.
	prefix text := _writer || E'\x01';
	latest text;
	stored bigint;
BEGIN
	PERFORM pg_advisory_xact_lock(hashtextextended(prefix, 0)); -- waits for an earlier attempt
	SELECT writer, batch INTO latest, stored FROM journal_writers
	WHERE writer > prefix AND writer < prefix || ':' ORDER BY writer DESC LIMIT 1;
	IF stored >= _batch THEN
		admitted := false;
		backlogs := 'repeated';
		RETURN;
	END IF;
	SELECT coalesce(bool_and(fits), true),
		string_agg(concat_ws(' ', i, head, fits::int, messages, bytes, settled, settled_bytes), ',') FILTER (WHERE head > 0)
	INTO admitted, backlogs
	FROM (
		SELECT e.i, has.*, has.messages <= e.messages AND has.bytes <= e.bytes AS fits,
			coalesce(CASE WHEN e.floor <= e.mark THEN (
				SELECT id FROM inbox_messages WHERE entity = e.entity AND type = _type AND cluster = _cluster AND due = 0
					AND id BETWEEN e.floor AND e.mark ORDER BY id LIMIT 1) END, has.first) AS head
		FROM unnest(e_entity, e_floor, e_mark, e_messages, e_bytes) WITH ORDINALITY e(entity, floor, mark, messages, bytes, i),
		LATERAL (
			SELECT min(id), count(*), coalesce(sum(octet_length(data)), 0),
				count(*) FILTER (WHERE id <= horizon), coalesce(sum(octet_length(data)) FILTER (WHERE id <= horizon), 0)
			FROM inbox_messages WHERE entity = e.entity AND type = _type AND cluster = _cluster AND due = 0 AND id > e.mark
		) has(first, messages, bytes, settled, settled_bytes) OFFSET 0
	) e;
	IF NOT admitted THEN
		RETURN;
	END IF;
	UPDATE journal_writers SET writer = prefix || lpad(_batch::text, 19, '0'), batch = _batch, written = now() WHERE writer = latest;
	IF NOT FOUND THEN
		INSERT INTO journal_writers (writer, batch, written) VALUES (prefix || lpad(_batch::text, 19, '0'), _batch, now());
	END IF;
END
$$;
