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

-- Functions keep their plans without prepared statements, which a pooler may not support. Their
-- settings stop a plan made for an empty table from scanning a full one. Arrays with the same
-- prefix are the columns of one list; each *_at and *_len pair selects bytes of the payload.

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
