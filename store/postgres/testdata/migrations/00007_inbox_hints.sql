-- +goose Up

-- These functions follow the conventions of journal_commit. Earlier releases keep using
-- inbox_admit, inbox_acknowledge and inbox_receive on the same rows.

-- Lets a role that has only privileges on the tables read the last message ID.
GRANT SELECT ON SEQUENCE inbox_messages_id_seq TO PUBLIC;

-- Returns the identity of the server and table, the last ID handed out and, with probe, the
-- transactions that may hold such an ID uncommitted. Those keep their locks on the table and the
-- sequence until their rows are visible. The ID must be read before the locks.
-- +goose StatementBegin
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
-- +goose StatementEnd

-- Admits a batch if the messages above each entity's mark fit into its room. For each entity that
-- has messages it reports its index, first ID, whether it fits, and the messages and bytes above
-- the mark: all, and up to the horizon.
-- +goose StatementBegin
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
-- +goose StatementEnd

-- Lists the writes that acknowledge a message which is not pending, or returns NULL.
-- +goose StatementBegin
CREATE FUNCTION inbox_missing(_cluster text, _type text, a_write int[], a_entity text[], a_due bigint[], a_id bigint[])
RETURNS text LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT string_agg(a.write::text, ',') FROM (SELECT unnest(a_write), unnest(a_entity), unnest(a_due), unnest(a_id)) a(write, entity, due, id)
		WHERE (SELECT true FROM inbox_messages
			WHERE entity = a.entity AND type = _type AND cluster = _cluster AND due = a.due AND id = a.id) IS NULL);
END
$$;
-- +goose StatementEnd

-- Applies acknowledgements and cancellations. Raises an exception if a message is not pending.
-- +goose StatementBegin
CREATE FUNCTION inbox_apply(
	_cluster text, _type text, a_write int[], a_entity text[], a_due bigint[], a_id bigint[], a_next bigint[],
	c_entity text[], c_name text[]
) RETURNS boolean LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
AS $$
DECLARE
	places tid[];
	deleted bigint[];
	others int[];
	refused int[];
	i int;
BEGIN
	-- One statement deletes the usual messages. A join might get a plan that scans the table.
	WITH gone AS (
		DELETE FROM inbox_messages WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM inbox_messages WHERE entity = a.entity AND type = _type AND cluster = _cluster AND due = a.due AND id = a.id)
			FROM (SELECT unnest(a_entity), unnest(a_due), unnest(a_id), unnest(a_next)) a(entity, due, id, next) WHERE a.next = 0))
		RETURNING id
	) SELECT coalesce(array_agg(id), '{}') INTO deleted FROM gone;
	IF cardinality(deleted) < cardinality(a_id) THEN
		-- The rest repeat, were updated meanwhile, or are missing. So is a second acknowledgement.
		others := ARRAY(SELECT generate_subscripts(a_id, 1) EXCEPT
			SELECT min(n) FROM unnest(a_id, a_next) WITH ORDINALITY a(id, next, n)
			WHERE next = 0 AND (id IN (SELECT unnest(deleted))) IS TRUE GROUP BY id ORDER BY 1);
		FOREACH i IN ARRAY others LOOP
			IF a_next[i] = 0 THEN
				DELETE FROM inbox_messages
				WHERE entity = a_entity[i] AND type = _type AND cluster = _cluster AND due = a_due[i] AND id = a_id[i];
			ELSE
				UPDATE inbox_messages SET due = a_next[i], attempts = 0, error = ''
				WHERE entity = a_entity[i] AND type = _type AND cluster = _cluster AND due = a_due[i] AND id = a_id[i];
			END IF;
			IF NOT FOUND THEN
				refused := refused || a_write[i];
			END IF;
		END LOOP;
	END IF;
	IF refused IS NOT NULL THEN
		RAISE 'messages are not pending' USING ERRCODE = 'TR004', DETAIL = array_to_string(refused, ',');
	END IF;
	IF cardinality(c_name) > 0 THEN
		-- The order makes the lookups use the index of reminders. The primary key would read all of an
		-- entity's rows for each name. The locks keep the rows in their places.
		places := ARRAY(
			SELECT m.ctid FROM unnest(c_entity, c_name) c(entity, name), LATERAL (
				SELECT ctid FROM inbox_messages WHERE entity = c.entity AND type = _type AND cluster = _cluster AND reminder <> ''
					AND reminder BETWEEN c.name AND c.name ORDER BY reminder FOR UPDATE) m WHERE c.name <> ''
			UNION ALL
			SELECT m.ctid FROM unnest(c_entity, c_name) c(entity, name), LATERAL (
				SELECT ctid FROM inbox_messages WHERE entity = c.entity AND type = _type AND cluster = _cluster AND reminder <> ''
				ORDER BY reminder FOR UPDATE) m WHERE c.name = '');
		DELETE FROM inbox_messages WHERE ctid = ANY (places);
	END IF;
	RETURN true;
END
$$;
-- +goose StatementEnd

-- Returns each entity's immediate messages from its floor on, and then its due ones. A row without
-- data was left out.
-- +goose StatementBegin
CREATE FUNCTION inbox_read(
	_cluster text, _type text, entities text[], floors bigint[], _now bigint, most bigint, most_bytes bigint, room bigint
) RETURNS SETOF inbox_messages LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
AS $$
DECLARE
	_entity text;
	m inbox_messages;
	i int := 0;
	first_due bigint;
	first_id bigint;
	taken int;
	bytes bigint;
BEGIN
	FOREACH _entity IN ARRAY entities LOOP
		i := i + 1;
		first_due := 0;
		first_id := floors[i];
		<<scan>> LOOP
			taken := 0;
			bytes := 0;
			FOR m IN SELECT * FROM inbox_messages
				WHERE entity = _entity AND type = _type AND cluster = _cluster AND (due, id) >= (first_due, first_id) ORDER BY due, id
			LOOP
				IF m.due > _now OR taken >= most OR bytes >= most_bytes OR room <= 0 THEN
					m.data := NULL;
					RETURN NEXT m;
					EXIT scan WHEN m.due > 0;
					first_due := 1; -- a long backlog must not starve reminders
					first_id := 0;
					CONTINUE scan;
				END IF;
				taken := taken + 1;
				bytes := bytes + octet_length(m.data);
				room := room - octet_length(m.data);
				RETURN NEXT m;
			END LOOP;
			EXIT;
		END LOOP;
	END LOOP;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION inbox_read, inbox_apply, inbox_missing, inbox_reserve, inbox_state;
REVOKE SELECT ON SEQUENCE inbox_messages_id_seq FROM PUBLIC;
