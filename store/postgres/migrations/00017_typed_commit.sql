-- The types and functions that commits share. Migration 25 has the order of locks.
--
-- ERRORS
--
--   TR005  The writer's knowledge was outdated. It should try again without it.
--   TR007  The commit is refused, for the reasons in the rows that precede the error.
--   TR008  A shard or fence was busy, and the order forbids waiting for it.

-- In these types, at and len select bytes of the payload, and write is the index of a write in its batch. Empty text is NULL.
CREATE TYPE journal_batch AS (
	cluster text, type text, writer text, previous bigint, number bigint,
	fence bigint,       -- the oldest at which one of the bound shards was confirmed
	new_at bigint,      -- the lowest Write.NewAt, or 0
	locking boolean,    -- lock the shards first, and bind none
	may_exist boolean,  -- of results; ON CONFLICT probes the index twice, so it is set only after a unique violation
	must_undo boolean   -- a refusal rolls back the whole database transaction
);

CREATE TYPE journal_ack AS (write int, entity text, due bigint, id bigint, next bigint);
CREATE TYPE journal_message AS (
	type text, entity text, due bigint, sent bigint, reply_to text, reminder text, repeat text, metadata text,
	at int, recipient_len int, key_len int, data_len int
);
CREATE TYPE journal_message_id AS (type text, entity text, id bigint);
CREATE TYPE journal_message_row AS (id bigint, address tid);

-- The outcome of a commit is a set of facts. Those of one kind are in the order of their inputs.
CREATE TYPE journal_fact_kind AS ENUM (
	'done',       -- the batch is applied; value: the writer's fence
	'bound',      -- item: a shard's ID; value: its last position before the batch
	'snapshot',   -- address: of an added or a replaced one
	'message',    -- value: the ID of one in the outbox
	'first',      -- value: the ID of the first message in an inbox, or 0
	'inbox',      -- server and value: as in inbox_state
	'last',       -- value: the writer's last batch, which is not the expected one
	'lost',       -- item: the ID of a shard that is no longer bound to the writer
	'shared',     -- the same, and a commit that locks first has ended the binding
	'epoch',      -- item and value: the term and the number of a tenure's shard; reported for all or none
	'head',       -- item: a write; value: its entity's sequence number
	'floor',      -- value: new entities must begin above it
	'no_message', -- item: a write that acknowledges a missing message
	'key_taken',  -- item: a write with another entity's unique key
	'undo'        -- the last fact of a refusal after which the caller must call journal_undo
);
CREATE TYPE journal_fact AS (kind journal_fact_kind, item bigint, value bigint, address tid, server text);

CREATE FUNCTION journal_fact_of(kind journal_fact_kind, item bigint DEFAULT NULL, value bigint DEFAULT NULL, address tid DEFAULT NULL, server text DEFAULT NULL)
RETURNS journal_fact LANGUAGE sql IMMUTABLE AS 'SELECT ROW(kind, item, value, address, server)::journal_fact';

CREATE FUNCTION journal_undo() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	RAISE 'a write is refused' USING ERRCODE = 'TR007';
END
$$;

-- Registers a writer, waits for its commit in flight, and returns the number of its last batch.
CREATE FUNCTION journal_last_batch(_writer text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	last bigint;
BEGIN
	-- ON CONFLICT alone would wait for a transaction that raises the fence.
	INSERT INTO journal_fences SELECT _writer, 0 WHERE NOT EXISTS (SELECT FROM journal_fences WHERE writer = _writer) ON CONFLICT DO NOTHING;
	SELECT batch INTO last FROM journal_batches WHERE writer = _writer ORDER BY batch DESC LIMIT 1 FOR UPDATE;
	IF NOT FOUND THEN
		INSERT INTO journal_batches VALUES (_writer, 0, now());
	END IF;
	RETURN coalesce(last, 0);
END
$$;

-- Records the batch and returns NULL, or returns why not. The batch number comes first, because a repeated
-- batch conflicts with itself.
CREATE FUNCTION journal_record(b journal_batch, bound bigint[], refusals journal_fact[]) RETURNS journal_fact[] LANGUAGE plpgsql AS $$
DECLARE
	last bigint := journal_last_batch(b.writer);
BEGIN
	IF last <> b.previous THEN
		RETURN ARRAY[journal_fact_of('last', value => last)];
	END IF;
	IF refusals IS NULL THEN
		SELECT array_agg(CASE writer WHEN '' THEN journal_fact_of('shared', id) ELSE journal_fact_of('lost', id) END) INTO refusals
		FROM (SELECT one AS id, (SELECT writer FROM shards WHERE id = one) FROM unnest(bound) one OFFSET 0) s WHERE writer IS DISTINCT FROM b.writer;
	END IF;
	IF refusals IS NULL THEN
		UPDATE journal_batches SET batch = b.number, written = now() WHERE writer = b.writer AND batch = b.previous;
	END IF;
	RETURN refusals;
END
$$;

-- Returns the last position of each shard.
CREATE FUNCTION journal_positions(ids bigint[]) RETURNS bigint[] LANGUAGE plpgsql AS $$
BEGIN
	RETURN ARRAY(SELECT (
		SELECT coalesce((SELECT position FROM journal_events WHERE shard = s.id AND position > s.position_floor ORDER BY position DESC LIMIT 1), s.position_floor)
		FROM shards s WHERE id = one) FROM unnest(ids) one);
END
$$;

-- Deletes the messages in gone, and gives those in repeated the next due time of their acknowledgement.
-- It returns false if one has changed meanwhile.
CREATE FUNCTION journal_acknowledge(b journal_batch, acks journal_ack[], gone journal_message_row[], repeated journal_message_row[])
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	changed bigint;
	a journal_ack;
BEGIN
	IF repeated IS NOT NULL THEN
		PERFORM FROM (SELECT * FROM unnest(gone || repeated) ORDER BY id OFFSET 0) m
		WHERE (SELECT id FROM inbox_messages WHERE ctid = m.address AND (id = m.id) IS TRUE FOR UPDATE) IS DISTINCT FROM m.id;
		IF FOUND THEN
			RETURN false;
		END IF;
	END IF;
	IF cardinality(gone) = 1 AND repeated IS NULL THEN
		DELETE FROM inbox_messages WHERE ctid = gone[1].address AND (id = gone[1].id) IS TRUE;
		RETURN FOUND;
	END IF;
	DELETE FROM inbox_messages stored USING (SELECT * FROM unnest(gone) ORDER BY id OFFSET 0) m
	WHERE stored.ctid = m.address AND (stored.id = m.id) IS TRUE;
	GET DIAGNOSTICS changed = ROW_COUNT;
	IF changed < cardinality(gone) THEN
		IF changed < (SELECT count(DISTINCT id) FROM unnest(gone)) THEN
			RETURN false;
		END IF;
	END IF;
	IF repeated IS NOT NULL THEN
		FOREACH a IN ARRAY acks LOOP
			CONTINUE WHEN a.next = 0;
			UPDATE inbox_messages SET due = a.next, attempts = 0, error = ''
			WHERE entity = a.entity AND type = b.type AND cluster = b.cluster AND due = a.due AND id = a.id;
			IF NOT FOUND AND a.id NOT IN (SELECT id FROM unnest(gone)) THEN
				RETURN false;
			END IF;
		END LOOP;
	END IF;
	RETURN true;
END
$$;

CREATE FUNCTION journal_recall(_cluster text, recalls journal_message_id[]) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	DELETE FROM inbox_messages WHERE ctid = ANY (ARRAY(SELECT m.ctid FROM unnest(recalls) r, LATERAL (
		SELECT ctid FROM inbox_messages WHERE entity = r.entity AND type = r.type AND cluster = _cluster AND due = 0 AND id = r.id
		FOR UPDATE SKIP LOCKED) m));
	RETURN FOUND;
END
$$;

-- Deletes events. The trigger journal_retain then updates each shard whose newest event is among them, and would wait for it.
CREATE FUNCTION journal_delete_events(addresses tid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	locked bigint;
BEGIN
	IF cardinality(addresses) > 0 THEN
		WITH gone AS (DELETE FROM journal_events WHERE ctid = ANY (addresses) RETURNING shard, position)
		SELECT count(journal_try_shard(shard)) INTO locked FROM (SELECT shard, max(position) AS position FROM gone GROUP BY shard) g
		WHERE (SELECT true FROM journal_events WHERE shard = g.shard AND position > g.position LIMIT 1) IS NULL
			AND (SELECT position_floor FROM shards WHERE id = g.shard) < g.position;
	END IF;
END
$$;

CREATE FUNCTION journal_try_shard(_id bigint) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
	PERFORM FROM shards WHERE id = _id FOR NO KEY UPDATE SKIP LOCKED;
	IF NOT FOUND THEN
		RAISE 'a shard is busy' USING ERRCODE = 'TR008';
	END IF;
	RETURN true;
END
$$;

-- Locks out claims and confirms the bindings, when the writer's fence has risen or is busy. It returns the fence.
CREATE FUNCTION journal_confirm(b journal_batch, bound bigint[]) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	latest bigint;
BEGIN
	SELECT fence INTO latest FROM journal_fences WHERE writer = b.writer FOR SHARE SKIP LOCKED;
	IF FOUND THEN
		PERFORM FROM unnest(bound) one WHERE (SELECT writer FROM shards WHERE id = one) IS DISTINCT FROM b.writer;
	ELSE -- the writer is losing a shard, but perhaps none of these
		SELECT fence INTO STRICT latest FROM journal_fences WHERE writer = b.writer;
		PERFORM FROM unnest(bound) one WHERE (SELECT writer FROM shards WHERE id = one FOR SHARE SKIP LOCKED) IS DISTINCT FROM b.writer;
	END IF;
	IF FOUND THEN
		RAISE 'a shard was lost during the commit' USING ERRCODE = 'TR005';
	END IF;
	RETURN latest;
END
$$;
