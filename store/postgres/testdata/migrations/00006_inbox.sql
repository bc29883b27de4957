-- +goose Up

-- Times are microseconds since 1970. IDs must rise across sessions, so the sequence has no cache.
CREATE TABLE inbox_messages (
	id        bigint           GENERATED ALWAYS AS IDENTITY,
	due       bigint           NOT NULL, -- 0 for an immediate message
	sent      bigint           NOT NULL,
	attempts  int              NOT NULL DEFAULT 0,
	cluster   text COLLATE "C" NOT NULL,
	type      text COLLATE "C" NOT NULL,
	entity    text COLLATE "C" NOT NULL, -- as in the journal
	recipient bytea            NOT NULL, -- the entity's exact ID
	key       bytea            NOT NULL,
	reply_to  text             NOT NULL DEFAULT '',
	reminder  text COLLATE "C" NOT NULL DEFAULT '',
	repeat    text             NOT NULL DEFAULT '',
	error     text             NOT NULL DEFAULT '',
	metadata  text             NOT NULL,
	data      bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster, due, id)
) WITH (autovacuum_vacuum_scale_factor = 0.01, vacuum_truncate = false);
-- The predicate is always true. It keeps the planner from choosing this index for one entity.
CREATE INDEX inbox_messages_due ON inbox_messages (cluster, due, id) WHERE sent <> -1;
CREATE INDEX inbox_messages_reminder ON inbox_messages (entity, type, cluster, reminder) WHERE reminder <> '';

CREATE TABLE inbox_dead_letters (LIKE inbox_messages INCLUDING IDENTITY, PRIMARY KEY (cluster, id));
CREATE INDEX inbox_dead_letters_reminder ON inbox_dead_letters (entity, type, cluster, reminder) WHERE repeat <> '';

-- The functions follow the conventions of journal_commit.

-- +goose StatementBegin
CREATE FUNCTION inbox_insert(
	_cluster text, payload bytea, m_type text[], m_entity text[], m_due bigint[], m_sent bigint[],
	m_reply text[], m_reminder text[], m_repeat text[], m_metadata text[],
	m_at int[], m_recipient_len int[], m_key_len int[], m_data_len int[]
) RETURNS boolean LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan
AS $$
BEGIN
	INSERT INTO inbox_messages (cluster, type, entity, due, sent, reply_to, reminder, repeat, metadata, recipient, key, data)
	SELECT _cluster, type, entity, due, sent, reply, reminder, repeat, metadata,
		substr(payload, at, r), substr(payload, at + r, k), substr(payload, at + r + k, d)
	FROM (SELECT unnest(m_type), unnest(m_entity), unnest(m_due), unnest(m_sent), unnest(m_reply), unnest(m_reminder),
		unnest(m_repeat), unnest(m_metadata), unnest(m_at), unnest(m_recipient_len), unnest(m_key_len), unnest(m_data_len)
	) m(type, entity, due, sent, reply, reminder, repeat, metadata, at, r, k, d);
	RETURN true;
END
$$;
-- +goose StatementEnd

-- Returns false for a repeated batch. Raises an exception if an entity's backlog exceeds its room.
-- +goose StatementBegin
CREATE FUNCTION inbox_admit(
	_cluster text, _type text, _writer text, _batch bigint, e_entity text[], e_messages bigint[], e_bytes bigint[]
) RETURNS boolean LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
	refused text;
BEGIN
	INSERT INTO journal_writers AS w VALUES (_writer, _batch, now())
	ON CONFLICT (writer) DO UPDATE SET batch = _batch, written = now() WHERE w.batch < _batch;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	SELECT string_agg(concat_ws(' ', e.i - 1, has.messages, has.bytes), ',') INTO refused
	FROM unnest(e_entity, e_messages, e_bytes) WITH ORDINALITY e(entity, messages, bytes, i),
	LATERAL (SELECT count(*), coalesce(sum(octet_length(data)), 0) FROM inbox_messages
		WHERE entity = e.entity AND type = _type AND cluster = _cluster AND due = 0) has(messages, bytes)
	WHERE has.messages > e.messages OR has.bytes > e.bytes;
	IF refused IS NOT NULL THEN
		RAISE 'inbox backlog is full' USING ERRCODE = 'TR003', DETAIL = refused;
	END IF;
	RETURN true;
END
$$;
-- +goose StatementEnd

-- Applies acknowledgements and cancellations. Raises an exception if a message is not pending.
-- +goose StatementBegin
CREATE FUNCTION inbox_acknowledge(
	_cluster text, _type text, a_write int[], a_entity text[], a_due bigint[], a_id bigint[], a_next bigint[],
	c_entity text[], c_name text[]
) RETURNS boolean LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
	refused int[];
BEGIN
	FOR i IN 1 .. cardinality(a_id) LOOP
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
	IF refused IS NOT NULL THEN
		RAISE 'messages are not pending' USING ERRCODE = 'TR004', DETAIL = array_to_string(refused, ',');
	END IF;
	FOR i IN 1 .. cardinality(c_name) LOOP
		IF c_name[i] = '' THEN
			DELETE FROM inbox_messages WHERE entity = c_entity[i] AND type = _type AND cluster = _cluster AND reminder <> '';
		ELSE
			DELETE FROM inbox_messages WHERE entity = c_entity[i] AND type = _type AND cluster = _cluster AND reminder <> ''
				AND reminder = c_name[i];
		END IF;
	END LOOP;
	RETURN true;
END
$$;
-- +goose StatementEnd

-- Returns each entity's immediate and then its due messages. A row without data was left out.
-- +goose StatementBegin
CREATE FUNCTION inbox_receive(_cluster text, _type text, entities text[], _now bigint, most bigint, most_bytes bigint, room bigint)
RETURNS SETOF inbox_messages LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off
AS $$
DECLARE
	_entity text;
	m inbox_messages;
	first_due bigint;
	taken int;
	bytes bigint;
BEGIN
	FOREACH _entity IN ARRAY entities LOOP
		first_due := 0;
		<<scan>> LOOP
			taken := 0;
			bytes := 0;
			FOR m IN SELECT * FROM inbox_messages
				WHERE entity = _entity AND type = _type AND cluster = _cluster AND due >= first_due ORDER BY due, id
			LOOP
				IF m.due > _now OR taken >= most OR bytes >= most_bytes OR room <= 0 THEN
					m.data := NULL;
					RETURN NEXT m;
					EXIT scan WHEN m.due > 0;
					first_due := 1; -- a long backlog must not starve reminders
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

DROP FUNCTION inbox_receive, inbox_acknowledge, inbox_admit, inbox_insert;
DROP TABLE inbox_dead_letters, inbox_messages;
