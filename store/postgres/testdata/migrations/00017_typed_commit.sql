-- +goose Up

-- journal_apply commits the writes of one entity type. The earlier functions remain for releases up to 0.5.0.
--
-- THE ORDER OF LOCKS
--
-- A database transaction takes entity types in the order of their names, and within each type:
--
--   1. shards, by name
--   2. fences, by writer
--   3. the writer's row in journal_batches
--   4. messages, by ID
--   5. new events, by entity and sequence number
--   6. new results, by entity and key
--   7. snapshots, by entity
--   8. new unique keys, by key and index
--   9. the unique keys that it gives up or changes
--
-- Recalled messages, which may be of any type, follow the last type. Inserting a key counts as locking it.
-- Two kinds of row need no place: an entity's old events are changed only with its snapshot locked, and its
-- index rows only with its snapshot or its shard locked against all other commits.
--
-- A transaction waits only for a lock that comes after all that it holds. It takes an earlier one with
-- SKIP LOCKED, and is rolled back if that is busy. An owner's commit takes 1 and 2 in that way, after 7,
-- so that a slow write delays no claim and no other writer.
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
-- A shard that is not bound. A shared lock only keeps claims out; an exclusive one also ends the shard's binding.
CREATE TYPE journal_tenure AS (shard text, term bigint, n bigint, exclusive boolean);
-- A sequence number to check. tenure counts from 1, and is 0 for a bound shard.
CREATE TYPE journal_head AS (write int, entity text, after bigint, snapshot bigint, tenure int);
-- If the shard is not bound, shard is the negated number of its tenure, and position counts within the batch.
CREATE TYPE journal_event AS (entity text, seq bigint, name text, checksum bigint, at int, len int, shard bigint, position bigint);
CREATE TYPE journal_result AS (entity text, key text, ttl_ms bigint, at int, len int, is_marker boolean);
CREATE TYPE journal_snapshot AS (entity text, seq bigint, name text, checksum bigint, at int, len int, origin bigint, after bigint, address tid);
CREATE TYPE journal_pruning AS (entity text, after bigint, up_to bigint);

CREATE TYPE journal_ack AS (write int, entity text, due bigint, id bigint, next bigint);
CREATE TYPE journal_cancel AS (entity text, name text, due bigint); -- no name means all; due is the earliest time, or -1
CREATE TYPE journal_message AS (
	type text, entity text, due bigint, sent bigint, reply_to text, reminder text, repeat text, metadata text,
	at int, recipient_len int, key_len int, data_len int
);
CREATE TYPE journal_message_id AS (type text, entity text, id bigint);
CREATE TYPE journal_mail AS (
	acks journal_ack[], cancels journal_cancel[], outbox journal_message[], recalls journal_message_id[],
	inboxes journal_message_id[] -- whose first message is wanted; none has a lower ID
);
CREATE TYPE journal_message_row AS (id bigint, address tid);

CREATE TYPE journal_index_value AS (entity text, name text, at int, len int);
CREATE TYPE journal_index_key AS (write int, entity text, name text, at int, len int, key_at int, key_len int);
CREATE TYPE journal_entries AS (
	cleared journal_index_value[], revalued journal_index_value[], plain_keys journal_index_key[], unique_keys journal_index_key[]
);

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

-- +goose StatementBegin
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

-- Takes locks 1 and 2 for a commit that locks first. It returns the shards' IDs, or NULL if an epoch differs.
CREATE FUNCTION journal_lock_shards(b journal_batch, tenures journal_tenure[]) RETURNS bigint[] LANGUAGE plpgsql AS $$
DECLARE
	ids bigint[];
	taken bigint[];
	writers text[];
BEGIN
	SELECT array_agg(s.id ORDER BY t.ordinality), array_agg(s.id) FILTER (WHERE s.writer <> ''), array_agg(s.writer) FILTER (WHERE s.writer <> '')
	INTO ids, taken, writers
	FROM (SELECT * FROM unnest(tenures) WITH ORDINALITY ORDER BY shard OFFSET 0) t, LATERAL (
		SELECT * FROM (SELECT id, writer FROM shards
			WHERE t.exclusive AND cluster = b.cluster AND type = b.type AND shard = t.shard AND term = t.term AND n = t.n FOR NO KEY UPDATE) x
		UNION ALL
		SELECT id, NULL FROM (SELECT id FROM shards
			WHERE NOT t.exclusive AND cluster = b.cluster AND type = b.type AND shard = t.shard AND term = t.term AND n = t.n FOR SHARE) x
	) s;
	IF cardinality(ids) IS DISTINCT FROM cardinality(tenures) THEN
		RETURN NULL;
	END IF;
	IF taken IS NOT NULL THEN
		PERFORM FROM journal_fences WHERE writer = ANY (writers) ORDER BY writer FOR NO KEY UPDATE;
		UPDATE shards SET writer = '' WHERE id = ANY (taken);
	END IF;
	RETURN ids;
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

-- Returns NULL if the epochs and sequence numbers are the stored ones.
CREATE FUNCTION journal_compare(b journal_batch, tenures journal_tenure[], heads journal_head[]) RETURNS journal_fact[] LANGUAGE plpgsql AS $$
DECLARE
	epochs journal_fact[];
BEGIN
	IF tenures IS NOT NULL THEN
		SELECT array_agg(journal_fact_of('epoch', s.term, s.n)) INTO epochs FROM unnest(tenures) t
		LEFT JOIN LATERAL (SELECT term, n FROM shards WHERE cluster = b.cluster AND type = b.type AND shard = t.shard LIMIT 1) s ON true
		HAVING bool_or((s.term, s.n) IS DISTINCT FROM (t.term, t.n));
	ELSE
		-- Without a lower bound, the probe compares every entry of the entity on its index page.
		PERFORM FROM unnest(heads) h WHERE h.after <> greatest(0,
			(SELECT seq FROM journal_events WHERE entity = h.entity AND type = b.type AND cluster = b.cluster AND seq >= h.after ORDER BY seq DESC LIMIT 1),
			(SELECT seq FROM journal_snapshots WHERE entity = h.entity AND type = b.type AND cluster = b.cluster));
		IF NOT FOUND THEN
			RETURN NULL;
		END IF;
	END IF;
	RETURN epochs || array_agg(journal_fact_of('head', write, head)) FROM (
		SELECT h.write, h.after, greatest(0,
			coalesce(
				(SELECT seq FROM journal_events WHERE entity = h.entity AND type = b.type AND cluster = b.cluster AND seq >= h.after ORDER BY seq DESC LIMIT 1),
				(SELECT seq FROM journal_events WHERE entity = h.entity AND type = b.type AND cluster = b.cluster ORDER BY seq DESC LIMIT 1)),
			(SELECT seq FROM journal_snapshots WHERE entity = h.entity AND type = b.type AND cluster = b.cluster)) AS head
		FROM unnest(heads) h OFFSET 0
	) h WHERE head <> after;
END
$$;

-- Finds the cancelled reminders. The index of reminders leads through every deleted row of a name. The primary key starts
-- after them, but reads the entity's other reminders, so it is used only if they are few. ORDER BY selects the former.
CREATE FUNCTION journal_find_reminders(b journal_batch, cancels journal_cancel[]) RETURNS journal_message_row[] LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('enable_sort', 'off', true);
	reminders journal_message_row[];
	one journal_cancel;
BEGIN
	reminders := ARRAY(SELECT ROW(m.id, m.address)::journal_message_row FROM (
		SELECT c.*, c.due >= 0 AND NOT EXISTS (SELECT FROM inbox_messages
			WHERE entity = c.entity AND type = b.type AND cluster = b.cluster AND due >= c.due OFFSET 8) AS few
		FROM unnest(cancels) c WHERE c.name IS NOT NULL OFFSET 0
	) c, LATERAL (
		SELECT id, ctid FROM inbox_messages WHERE c.few AND entity = c.entity AND type = b.type AND cluster = b.cluster
			AND due >= c.due AND (reminder = c.name) IS TRUE
		UNION ALL
		(SELECT id, ctid FROM inbox_messages WHERE NOT c.few AND entity = c.entity AND type = b.type AND cluster = b.cluster
			AND reminder <> '' AND reminder BETWEEN c.name AND c.name ORDER BY reminder)
		OFFSET 0
	) m(id, address));
	FOREACH one IN ARRAY cancels LOOP
		CONTINUE WHEN one.name IS NOT NULL;
		reminders := reminders || ARRAY(SELECT ROW(id, ctid)::journal_message_row FROM inbox_messages
			WHERE entity = one.entity AND type = b.type AND cluster = b.cluster AND reminder <> '' ORDER BY reminder);
	END LOOP;
	setting := set_config('enable_sort', 'on', true);
	RETURN reminders;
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

-- Recalls messages for an earlier call of journal_apply, unless that was refused.
CREATE FUNCTION journal_recall_after(b journal_batch, recalls journal_message_id[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM journal_recall(b.cluster, recalls) FROM journal_batches WHERE writer = b.writer AND batch = b.number;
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

-- Binds shards to the writer after its writes, and gives positions to their new events, which have shard 0.
CREATE FUNCTION journal_bind_shards(b journal_batch, tenures journal_tenure[], heads journal_head[]) RETURNS SETOF journal_fact LANGUAGE plpgsql AS $$
DECLARE
	ids bigint[];
	bases bigint[];
	writers text[];
	head journal_head;
BEGIN
	SELECT array_agg(s.id), array_agg(s.writer) FILTER (WHERE s.writer NOT IN ('', b.writer)) INTO ids, writers FROM unnest(tenures) t, LATERAL (
		SELECT id, writer FROM shards WHERE cluster = b.cluster AND type = b.type AND shard = t.shard AND term = t.term AND n = t.n
		FOR NO KEY UPDATE SKIP LOCKED) s;
	IF cardinality(ids) IS DISTINCT FROM cardinality(tenures) THEN
		RAISE 'a shard is busy or was claimed' USING ERRCODE = 'TR008';
	END IF;
	PERFORM FROM journal_fences f WHERE writer = ANY (writers)
		AND (SELECT true FROM journal_fences WHERE writer = f.writer FOR NO KEY UPDATE SKIP LOCKED) IS NULL;
	IF FOUND THEN
		RAISE 'a fence is busy' USING ERRCODE = 'TR008';
	END IF;
	UPDATE shards SET writer = b.writer WHERE id = ANY (ids) AND writer IS DISTINCT FROM b.writer;

	PERFORM FROM unnest(heads) h WHERE h.tenure > 0 AND coalesce(
		(SELECT true FROM journal_events WHERE entity = h.entity AND type = b.type AND cluster = b.cluster AND seq > h.after AND shard <> 0 LIMIT 1),
		(SELECT seq > greatest(h.after, h.snapshot) FROM journal_snapshots WHERE entity = h.entity AND type = b.type AND cluster = b.cluster));
	IF FOUND THEN
		RAISE 'an entity was changed concurrently' USING ERRCODE = 'TR005';
	END IF;
	bases := journal_positions(ids);
	FOREACH head IN ARRAY heads LOOP
		CONTINUE WHEN head.tenure = 0;
		UPDATE journal_events SET shard = ids[head.tenure], position = bases[head.tenure] + position
		WHERE entity = head.entity AND type = b.type AND cluster = b.cluster AND seq > head.after;
	END LOOP;
	RETURN QUERY SELECT (journal_fact_of('bound', id, base)).* FROM unnest(ids, bases) s(id, base);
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

-- Applies index entries, and returns NULL or the writes whose unique keys are taken.
CREATE FUNCTION journal_apply_entries(b journal_batch, payload bytea, entries journal_entries) RETURNS journal_fact[] LANGUAGE plpgsql AS $$
DECLARE
	old_plain tid[];
	old_unique tid[];
	inserted bigint;
	missing bigint := 0;
	refusals journal_fact[];
	v journal_index_value;
BEGIN
	IF entries.cleared IS NOT NULL THEN
		SELECT array_agg(e.ctid) FILTER (WHERE NOT is_unique), array_agg(e.ctid) FILTER (WHERE is_unique) INTO old_plain, old_unique
		FROM unnest(entries.cleared) c, LATERAL (
			SELECT ctid, is_unique FROM journal_index_entries WHERE entity = c.entity AND name = c.name AND type = b.type AND cluster = b.cluster OFFSET 0) e;
	END IF;
	IF old_plain IS NOT NULL THEN
		DELETE FROM journal_index_entries WHERE ctid = ANY (old_plain);
	END IF;

	IF entries.unique_keys IS NOT NULL THEN
		missing := cardinality(entries.unique_keys) - journal_insert_unique(b, payload, entries.unique_keys);
	END IF;
	IF missing > 0 THEN
		SELECT array_agg(journal_fact_of('key_taken', k.write)) INTO refusals FROM unnest(entries.unique_keys) k LEFT JOIN LATERAL (
			SELECT ctid, entity FROM journal_index_entries
			WHERE key = substr(payload, k.key_at, k.key_len) AND name = k.name AND type = b.type AND cluster = b.cluster AND is_unique LIMIT 1) e ON true
		WHERE (e.entity = k.entity OR e.ctid IN (SELECT unnest(old_unique))) IS NOT TRUE;
		IF refusals IS NOT NULL THEN
			RETURN refusals;
		END IF;
	END IF;
	IF old_unique IS NOT NULL THEN
		DELETE FROM journal_index_entries WHERE ctid = ANY (old_unique);
	END IF;
	IF missing > 0 THEN -- these keys stay within the batch, which has just locked them
		inserted := journal_insert_unique(b, payload, entries.unique_keys);
		IF inserted < missing THEN
			RAISE 'an index was changed concurrently' USING ERRCODE = 'TR005';
		END IF;
	END IF;

	IF entries.revalued IS NOT NULL THEN
		FOREACH v IN ARRAY entries.revalued LOOP
			UPDATE journal_index_entries SET value = substr(payload, v.at, v.len)
			WHERE entity = v.entity AND name = v.name AND type = b.type AND cluster = b.cluster;
		END LOOP;
	END IF;
	IF entries.plain_keys IS NOT NULL THEN
		INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
		SELECT b.cluster, b.type, entity, name, substr(payload, key_at, key_len), false, substr(payload, at, len) FROM unnest(entries.plain_keys);
	END IF;
	RETURN NULL;
END
$$;

CREATE FUNCTION journal_insert_unique(b journal_batch, payload bytea, keys journal_index_key[], OUT inserted bigint) LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
	SELECT b.cluster, b.type, entity, name, substr(payload, key_at, key_len), true, substr(payload, at, len) FROM unnest(keys) ORDER BY 5, 4
	ON CONFLICT DO NOTHING;
	GET DIAGNOSTICS inserted = ROW_COUNT;
END
$$;

-- Commits a batch. Events, results and snapshots must be in the order of locks, and an empty list is NULL. Most of a
-- small commit's cost is that of its calls and statements, so the usual steps are not functions of their own.
CREATE FUNCTION journal_apply(
	b journal_batch, bound bigint[], payload bytea, events journal_event[], results journal_result[], tenures journal_tenure[], heads journal_head[],
	added journal_snapshot[], replaced journal_snapshot[], prunings journal_pruning[], mail journal_mail, entries journal_entries
) RETURNS SETOF journal_fact LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true);
	refusals journal_fact[];
	ids bigint[];
	bases bigint[];
	gone journal_message_row[];
	repeated journal_message_row[];
	changed bigint;
	_now timestamptz;
	ok boolean;
BEGIN
	IF current_setting('synchronous_commit') <> 'on' OR current_setting('transaction_read_only') = 'on' OR prunings IS NOT NULL THEN
		setting := journal_plan();
	END IF;

	-- Locks 1 to 3, and the checks.
	IF b.locking THEN
		ids := journal_lock_shards(b, tenures);
		refusals := journal_compare(b, CASE WHEN ids IS NULL THEN tenures END, heads);
		IF ids IS NULL AND refusals IS NULL THEN
			RAISE 'a shard was claimed concurrently' USING ERRCODE = 'TR005';
		ELSIF events IS NOT NULL THEN
			bases := journal_positions(ids);
		END IF;
	ELSIF heads IS NOT NULL THEN
		refusals := journal_compare(b, tenures, heads);
	END IF;
	IF b.new_at > 0 AND refusals IS NULL THEN -- after the heads, because a purge removes an entity and raises the floor at once
		SELECT ARRAY[journal_fact_of('floor', value => seq)] INTO refusals FROM journal_floors WHERE cluster = b.cluster AND type = b.type AND seq >= b.new_at;
	END IF;
	IF mail.acks IS NOT NULL AND refusals IS NULL THEN
		SELECT array_agg(m) FILTER (WHERE next = 0), array_agg(m) FILTER (WHERE next <> 0), array_agg(journal_fact_of('no_message', write)) FILTER (WHERE m IS NULL)
		INTO gone, repeated, refusals FROM (
			SELECT a.write, a.next, (SELECT ROW(id, ctid)::journal_message_row FROM inbox_messages
				WHERE entity = a.entity AND type = b.type AND cluster = b.cluster AND due = a.due AND id = a.id) AS m
			FROM unnest(mail.acks) a OFFSET 0) a;
	END IF;
	UPDATE journal_batches SET batch = b.number, written = now() WHERE writer = b.writer AND batch = b.previous
		AND refusals IS NULL AND (b.locking OR EXISTS (SELECT FROM journal_fences WHERE writer = b.writer AND fence = b.fence));
	IF NOT FOUND THEN
		refusals := journal_record(b, bound, refusals);
		IF refusals IS NOT NULL THEN
			RETURN QUERY SELECT * FROM unnest(CASE WHEN b.must_undo THEN refusals || journal_fact_of('undo') ELSE refusals END);
			RETURN;
		END IF;
	END IF;

	-- 4: messages.
	IF mail.cancels IS NOT NULL THEN
		gone := gone || journal_find_reminders(b, mail.cancels);
	END IF;
	IF cardinality(gone) > 0 OR repeated IS NOT NULL THEN
		ok := journal_acknowledge(b, mail.acks, gone, repeated);
		IF NOT ok THEN
			RAISE 'a message was changed during the commit' USING ERRCODE = 'TR005';
		END IF;
	END IF;

	-- 5 and 6: events and results. New messages take no lock that another commit could want.
	IF events IS NOT NULL THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT b.cluster, b.type, entity, seq, greatest(ids[-shard], shard, 0), coalesce(bases[-shard], 0) + position, checksum, name, substr(payload, at, len)
		FROM unnest(events);
	END IF;
	IF results IS NOT NULL THEN
		_now := clock();
		IF b.may_exist THEN
			WITH stored AS (
				INSERT INTO journal_results (cluster, type, entity, key, expires, data)
				SELECT b.cluster, b.type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results)
				ON CONFLICT DO NOTHING RETURNING entity, key
			) SELECT count(*) = 0 INTO ok FROM unnest(results) WHERE is_marker AND (entity, key) NOT IN (TABLE stored);
			IF NOT ok THEN
				RAISE unique_violation USING MESSAGE = 'the marker of a transaction exists';
			END IF;
		ELSE
			INSERT INTO journal_results (cluster, type, entity, key, expires, data)
			SELECT b.cluster, b.type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results);
		END IF;
	END IF;
	IF mail.outbox IS NOT NULL THEN
		RETURN QUERY INSERT INTO inbox_messages (cluster, type, entity, due, sent, reply_to, reminder, repeat, metadata, recipient, key, data)
		SELECT b.cluster, type, entity, due, sent, coalesce(reply_to, ''), coalesce(reminder, ''), coalesce(repeat, ''), coalesce(metadata, ''),
			substr(payload, at, recipient_len), substr(payload, at + recipient_len, key_len), substr(payload, at + recipient_len + key_len, data_len)
		FROM unnest(mail.outbox) RETURNING 'message'::journal_fact_kind, NULL::bigint, id, NULL::tid, NULL::text;
	END IF;

	-- 7: snapshots. A replaced one is found by its address, because the index would lead through all of its dead versions.
	IF added IS NOT NULL THEN
		RETURN QUERY INSERT INTO journal_snapshots AS stored (cluster, type, entity, seq, origin, checksum, name, data)
		SELECT b.cluster, b.type, entity, seq, origin, checksum, name, substr(payload, at, len) FROM unnest(added)
		ON CONFLICT (entity, type, cluster) DO UPDATE
			SET seq = excluded.seq, origin = excluded.origin, checksum = excluded.checksum, name = excluded.name, data = excluded.data
			WHERE stored.seq <= ((SELECT jsonb_object_agg(entity, after) FROM unnest(added)) -> stored.entity)::bigint
		RETURNING 'snapshot'::journal_fact_kind, NULL::bigint, NULL::bigint, ctid, NULL::text;
		GET DIAGNOSTICS changed = ROW_COUNT;
		IF changed < cardinality(added) THEN
			RAISE 'a snapshot was changed concurrently' USING ERRCODE = 'TR005';
		END IF;
		IF replaced IS NOT NULL THEN
			PERFORM FROM unnest(replaced) s WHERE s.entity < (SELECT added[cardinality(added)].entity) COLLATE "C"
				AND (SELECT true FROM journal_snapshots WHERE ctid = s.address -- which another row may have by now
					AND (entity = s.entity AND type = b.type AND cluster = b.cluster) IS TRUE FOR NO KEY UPDATE SKIP LOCKED) IS NULL;
			IF FOUND THEN
				RAISE 'a snapshot is busy or has moved' USING ERRCODE = 'TR005';
			END IF;
		END IF;
	END IF;
	IF replaced IS NOT NULL THEN
		RETURN QUERY UPDATE journal_snapshots stored
		SET seq = s.seq, origin = s.origin, checksum = s.checksum, name = s.name, data = substr(payload, s.at, s.len)
		FROM unnest(replaced) s WHERE stored.ctid = s.address
			AND (stored.entity = s.entity AND stored.type = b.type AND stored.cluster = b.cluster AND stored.seq = s.after) IS TRUE
		RETURNING 'snapshot'::journal_fact_kind, NULL::bigint, NULL::bigint, stored.ctid, NULL::text;
		GET DIAGNOSTICS changed = ROW_COUNT;
		IF changed < cardinality(replaced) THEN
			RAISE 'a snapshot has moved' USING ERRCODE = 'TR005';
		END IF;
	END IF;

	-- Locks 1 and 2 of an owner's commit. Old events may be many, so they are pruned first. New ones need their positions.
	IF prunings IS NOT NULL THEN
		PERFORM journal_delete_events(ARRAY(SELECT e.ctid FROM unnest(prunings) p, LATERAL (
			SELECT ctid FROM journal_events WHERE entity = p.entity AND type = b.type AND cluster = b.cluster AND seq <= least(p.up_to, p.after) OFFSET 0) e));
	END IF;
	IF tenures IS NOT NULL AND NOT b.locking THEN
		RETURN QUERY SELECT * FROM journal_bind_shards(b, tenures, heads);
	END IF;
	IF prunings IS NOT NULL AND events IS NOT NULL THEN
		PERFORM journal_delete_events(ARRAY(SELECT e.ctid FROM unnest(prunings) p, LATERAL (
			SELECT ctid FROM journal_events WHERE entity = p.entity AND type = b.type AND cluster = b.cluster AND seq > p.after AND seq <= p.up_to OFFSET 0) e
			WHERE p.up_to > p.after));
	END IF;
	IF NOT b.locking THEN
		PERFORM FROM journal_fences WHERE writer = b.writer AND fence = b.fence FOR SHARE SKIP LOCKED;
		IF NOT FOUND THEN
			b.fence := journal_confirm(b, bound);
		END IF;
	END IF;

	-- 8 and 9: index entries.
	IF entries IS DISTINCT FROM NULL THEN
		refusals := journal_apply_entries(b, payload, entries);
		IF refusals IS NOT NULL THEN
			RETURN QUERY SELECT * FROM unnest(refusals || journal_fact_of('undo'));
			RETURN;
		END IF;
	END IF;

	IF mail.recalls IS NOT NULL THEN
		ok := journal_recall(b.cluster, mail.recalls);
	END IF;
	IF mail.inboxes IS NOT NULL THEN
		RETURN QUERY SELECT 'first'::journal_fact_kind, NULL::bigint, (SELECT id FROM inbox_messages
			WHERE entity = i.entity AND type = i.type AND cluster = b.cluster AND due = 0 AND id >= i.id ORDER BY id LIMIT 1), NULL::tid, NULL::text
		FROM unnest(mail.inboxes) i;
		setting := inbox_state(false);
		RETURN NEXT journal_fact_of('inbox', server => split_part(setting, '|', 1), value => split_part(setting, '|', 2)::bigint);
	END IF;
	RETURN NEXT journal_fact_of('done', value => b.fence);
END
$$;

-- Is journal_apply for an owner's commit that binds shards or prunes events. If a shard or fence is busy, it rolls back,
-- waits for locks 1 and 2, and starts again.
CREATE FUNCTION journal_apply_or_wait(
	b journal_batch, bound bigint[], payload bytea, events journal_event[], results journal_result[], tenures journal_tenure[], heads journal_head[],
	added journal_snapshot[], replaced journal_snapshot[], prunings journal_pruning[], mail journal_mail, entries journal_entries
) RETURNS SETOF journal_fact LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
	writers text[];
BEGIN
	RETURN QUERY SELECT * FROM journal_apply(b, bound, payload, events, results, tenures, heads, added, replaced, prunings, mail, entries);
EXCEPTION WHEN SQLSTATE 'TR008' THEN
	writers := ARRAY(SELECT (SELECT writer FROM shards WHERE cluster = b.cluster AND type = b.type AND shard = t.shard FOR NO KEY UPDATE)
		FROM (SELECT shard FROM unnest(tenures) UNION ALL SELECT shard FROM shards WHERE id = ANY (bound) ORDER BY shard OFFSET 0) t);
	PERFORM FROM journal_fences WHERE writer = ANY (writers) AND writer <> b.writer ORDER BY writer FOR NO KEY UPDATE;
	RETURN QUERY SELECT * FROM journal_apply(b, bound, payload, events, results, tenures, heads, added, replaced, prunings, mail, entries);
END
$$;

-- Is journal_apply for a batch with nothing but events and new results, of entities that the writer knows.
CREATE FUNCTION journal_apply_events(b journal_batch, bound bigint[], payload bytea, events journal_event[], results journal_result[])
RETURNS SETOF journal_fact LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true);
	_now timestamptz;
BEGIN
	IF current_setting('synchronous_commit') <> 'on' THEN
		setting := journal_plan();
	END IF;
	UPDATE journal_batches SET batch = b.number, written = now() WHERE writer = b.writer AND batch = b.previous
		AND EXISTS (SELECT FROM journal_fences WHERE writer = b.writer AND fence = b.fence);
	IF NOT FOUND THEN
		RETURN QUERY SELECT * FROM journal_apply(b, bound, payload, events, results, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
		RETURN;
	END IF;
	INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
	SELECT b.cluster, b.type, entity, seq, shard, position, checksum, name, substr(payload, at, len) FROM unnest(events);
	IF results IS NOT NULL THEN
		_now := clock();
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT b.cluster, b.type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results);
	END IF;
	PERFORM FROM journal_fences WHERE writer = b.writer AND fence = b.fence FOR SHARE SKIP LOCKED;
	IF NOT FOUND THEN
		b.fence := journal_confirm(b, bound);
	END IF;
	RETURN NEXT journal_fact_of('done', value => b.fence);
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_undo, journal_last_batch, journal_positions, journal_delete_events, journal_try_shard;
-- The other functions depend on these types.
DROP TYPE journal_batch, journal_tenure, journal_head, journal_event, journal_result, journal_snapshot, journal_pruning,
	journal_mail, journal_ack, journal_cancel, journal_message, journal_message_id, journal_message_row,
	journal_entries, journal_index_value, journal_index_key, journal_fact, journal_fact_kind CASCADE;
