-- One request serves all types of a node: journal_apply_all commits, journal_read_all reads, and journal_claim_all claims
-- shards. Migration 29 defines journal_apply_all.
--
-- THE ORDER OF LOCKS
--
--   1. the advisory locks of indexes, by number
--   2. for each type in the order of their names: its shards by name, and then the fences of their writers by name
--   3. the writers' rows in journal_batches, by name
--   4. messages, by ID
--   5. new events, by type, entity and sequence number
--   6. new results, by type, entity and key, and then shared markers, by key
--   7. snapshots, by type and entity
--   8. new unique keys, by type, key and index
--   9. the unique keys that the request gives up or changes
--
-- Inserting a key counts as locking it. Two kinds of row need no place: an entity's old events are changed only with its
-- snapshot locked, and its index rows only with its snapshot or its shard locked against all other commits.
--
-- A request waits only for a lock that comes after all that it holds. It takes an earlier one with SKIP LOCKED, and is
-- rolled back if that is busy. An owner's batch takes lock 2 in that way, after 7, so that a slow write delays no claim.
--
-- The error codes are those of migration 17.

-- In these types, at and len select bytes of the payload, and write is the index of a write in its batch. Empty text is NULL.

-- A part is one writer's batch. Its bound shards are the elements from low to high of the argument bound.
CREATE TYPE journal_part AS (
	writer text, previous bigint, number bigint,
	fence bigint, -- the oldest at which one of the bound shards was confirmed; NULL if the batch locks its shards first
	low int, high int
);
-- A shared lock only keeps claims out. An exclusive one also ends the shard's binding, or passes it to writer.
CREATE TYPE journal_shard_lock AS (type text, shard text, term bigint, n bigint, exclusive boolean, writer text);
-- binding is the place of the entity's shard in journal_request.bindings, from 1, or else 0.
CREATE TYPE journal_expected_head AS (write int, type text, entity text, after bigint, snapshot bigint, binding int);
CREATE TYPE journal_creation AS (type text, new_at bigint);
CREATE TYPE journal_index_range AS (i int, type text, name text, low_at int, low_len int, high_at int, high_len int, after text, size int, backward boolean, digest text);
-- shard is the ID of a bound shard, the negated place of one in journal_request.locks, or 0 for one that is yet to be
-- bound. In the last two cases, position counts within the request.
CREATE TYPE journal_typed_event AS (type text, entity text, seq bigint, name text, checksum bigint, at int, len int, shard bigint, position bigint);
CREATE TYPE journal_typed_snapshot AS (type text, entity text, seq bigint, name text, checksum bigint, at int, len int, origin bigint, after bigint, address tid);
CREATE TYPE journal_typed_pruning AS (type text, entity text, after bigint, up_to bigint);
CREATE TYPE journal_typed_key AS (i int, type text, owner text, key text);
CREATE TYPE journal_typed_ack AS (write int, type text, entity text, due bigint, id bigint, next bigint);
CREATE TYPE journal_typed_cancel AS (type text, entity text, name text, due bigint); -- no name means all; due is the earliest time, or -1
CREATE TYPE journal_typed_value AS (type text, entity text, name text, at int, len int);
CREATE TYPE journal_typed_entry AS (write int, type text, entity text, name text, at int, len int, key_at int, key_len int);

-- Rows that take locks are in the order of locks, apart from shards, messages and unique keys. An empty list is NULL.
CREATE TYPE journal_request AS (
	may_exist boolean,              -- of results; ON CONFLICT probes the index twice, so it is rarely set
	indexes int[],                  -- advisory locks; an exclusive one is given as its complement
	locks journal_shard_lock[],     -- of the parts that lock their shards first
	bindings journal_shard_lock[],  -- the shards that the other parts bind after their writes
	heads journal_expected_head[], creations journal_creation[],
	reads journal_index_range[], promises journal_promise[],
	markers journal_typed_key[],    -- of transactions, which must not exist; listed only with may_exist
	revocations journal_typed_key[], -- markers that must exist
	added journal_typed_snapshot[], replaced journal_typed_snapshot[], prunings journal_typed_pruning[],
	acks journal_typed_ack[], cancels journal_typed_cancel[], outbox journal_message[], recalls journal_message_id[],
	inboxes journal_message_id[],   -- whose first message is wanted; none has a lower ID
	cleared journal_typed_value[], revalued journal_typed_value[], plain_keys journal_typed_entry[], unique_keys journal_typed_entry[]
);

-- The outcome of a request is a set of findings. They have the kinds of journal_fact_kind, with an address or a server in
-- detail, and with these differences:
--
--   done     has no value
--   fence    item: the place of a part, from 1; value: its writer's fence, which may have risen
--   aborted  item: a write whose promise or revocation is invalid, or whose transaction already has its marker
--   changed  item: a read of an index whose rows have changed
--
-- Only a request with one part gets the reasons of a refusal reliably. Without done, nothing is applied.
CREATE TYPE journal_finding AS (kind text, item bigint, value bigint, detail text);

-- A load. keys is how many keys of the entity's commands it also wants.
CREATE TYPE journal_load_query AS (i int, type text, entity text, after bigint, most int, snapshot boolean, keys int);

CREATE FUNCTION journal_found(kind text, item bigint DEFAULT NULL, value bigint DEFAULT NULL, detail text DEFAULT NULL)
RETURNS journal_finding LANGUAGE sql IMMUTABLE AS 'SELECT ROW(kind, item, value, detail)::journal_finding';

CREATE FUNCTION journal_batch_of(p journal_part) RETURNS journal_batch LANGUAGE sql IMMUTABLE
AS 'SELECT ROW(NULL, NULL, p.writer, p.previous, p.number, p.fence, NULL, NULL, NULL, NULL)::journal_batch';

-- Takes lock 1. A request shares the lock of an index that it changes, and has it alone if it checks a read.
CREATE FUNCTION journal_lock_indexes(indexes int[]) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	one int;
	locked text;
BEGIN
	FOREACH one IN ARRAY coalesce(indexes, '{}') LOOP
		IF one < 0 THEN
			locked := pg_advisory_xact_lock('journal_index_entries'::regclass::int, ~one);
		ELSE
			locked := pg_advisory_xact_lock_shared('journal_index_entries'::regclass::int, one);
		END IF;
	END LOOP;
	RETURN true;
END
$$;

-- Waits for lock 2 of some shards, whatever their epochs.
CREATE FUNCTION journal_await_shards(_cluster text, locks journal_shard_lock[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	_type text;
	writers text[];
BEGIN
	FOR _type IN SELECT DISTINCT type COLLATE "C" FROM unnest(locks) ORDER BY 1 LOOP
		writers := ARRAY(SELECT CASE WHEN t.exclusive
			THEN (SELECT nullif(writer, t.writer) FROM shards WHERE cluster = _cluster AND type = _type AND shard = t.shard FOR NO KEY UPDATE)
			ELSE (SELECT NULL FROM shards WHERE cluster = _cluster AND type = _type AND shard = t.shard FOR SHARE) END
			FROM (SELECT * FROM unnest(locks) WHERE type = _type ORDER BY shard, exclusive DESC OFFSET 0) t);
		PERFORM FROM journal_fences WHERE writer = ANY (writers) ORDER BY writer FOR NO KEY UPDATE;
	END LOOP;
END
$$;

-- Locks the fences of writers that are about to lose a shard, out of order.
CREATE FUNCTION journal_try_fences(writers text[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	PERFORM FROM journal_fences f WHERE writer = ANY (writers)
		AND (SELECT true FROM journal_fences WHERE writer = f.writer FOR NO KEY UPDATE SKIP LOCKED) IS NULL;
	IF FOUND THEN
		RAISE 'a fence is busy' USING ERRCODE = 'TR008';
	END IF;
END
$$;

-- Returns NULL if the epochs and sequence numbers are the stored ones.
CREATE FUNCTION journal_compare_all(_cluster text, tenures journal_shard_lock[], heads journal_expected_head[]) RETURNS journal_finding[] LANGUAGE plpgsql AS $$
BEGIN
	RETURN (
		SELECT array_agg(journal_found('epoch', s.term, s.n)) FROM unnest(tenures) t
		LEFT JOIN LATERAL (SELECT term, n FROM shards WHERE cluster = _cluster AND type = t.type AND shard = t.shard LIMIT 1) s ON true
		HAVING bool_or((s.term, s.n) IS DISTINCT FROM (t.term, t.n))
	) || array_agg(journal_found('head', write, head)) FROM (
		SELECT h.write, h.after, greatest(0,
			(SELECT seq FROM journal_events WHERE entity = h.entity AND type = h.type AND cluster = _cluster ORDER BY seq DESC LIMIT 1),
			(SELECT seq FROM journal_snapshots WHERE entity = h.entity AND type = h.type AND cluster = _cluster)) AS head
		FROM unnest(heads) h OFFSET 0
	) h WHERE head <> after;
END
$$;

-- Records the batches of several writers, or fails.
CREATE FUNCTION journal_record_all(parts journal_part[]) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	recorded bigint;
BEGIN
	UPDATE journal_batches b SET batch = p.number, written = now() FROM unnest(parts) p
	WHERE b.ctid = (SELECT ctid FROM journal_batches WHERE writer = p.writer AND batch = p.previous) AND (b.batch = p.previous) IS TRUE;
	GET DIAGNOSTICS recorded = ROW_COUNT;
	IF recorded < cardinality(parts) THEN
		RAISE 'the last batch of a writer is not the expected one' USING ERRCODE = 'TR005';
	END IF;
	RETURN true;
END
$$;

-- Finds the reminders that a request cancels.
CREATE FUNCTION journal_find_cancelled(_cluster text, cancels journal_typed_cancel[]) RETURNS journal_message_row[] LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('enable_sort', 'off', true);
	reminders journal_message_row[];
BEGIN
	reminders := ARRAY(SELECT ROW(m.id, m.address)::journal_message_row FROM (
		SELECT c.*, c.name IS NOT NULL AND c.due >= 0 AND NOT EXISTS (SELECT FROM inbox_messages
			WHERE entity = c.entity AND type = c.type AND cluster = _cluster AND due >= c.due OFFSET 8) AS few
		FROM unnest(cancels) c OFFSET 0
	) c, LATERAL (
		SELECT id, ctid FROM inbox_messages WHERE c.few AND entity = c.entity AND type = c.type AND cluster = _cluster
			AND due >= c.due AND (reminder = c.name) IS TRUE
		UNION ALL
		(SELECT id, ctid FROM inbox_messages WHERE NOT c.few AND entity = c.entity AND type = c.type AND cluster = _cluster
			AND reminder <> '' AND reminder BETWEEN c.name AND c.name ORDER BY reminder)
		UNION ALL
		(SELECT id, ctid FROM inbox_messages WHERE c.name IS NULL AND entity = c.entity AND type = c.type AND cluster = _cluster
			AND reminder <> '' ORDER BY reminder)
		OFFSET 0
	) m(id, address));
	setting := set_config('enable_sort', 'on', true);
	RETURN reminders;
END
$$;

-- Gives repeating messages their next due times, unless they are cancelled. The caller has locked them. It returns false if
-- one has changed meanwhile.
CREATE FUNCTION journal_repeat(_cluster text, acks journal_typed_ack[], gone journal_message_row[]) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	changed bigint;
BEGIN
	acks := ARRAY(SELECT a FROM unnest(acks) a WHERE a.next <> 0 AND a.id NOT IN (SELECT id FROM unnest(gone)));
	UPDATE inbox_messages m SET due = a.next, attempts = 0, error = '' FROM unnest(acks) a
	WHERE m.ctid = (SELECT ctid FROM inbox_messages WHERE entity = a.entity AND type = a.type AND cluster = _cluster AND due = a.due AND id = a.id);
	GET DIAGNOSTICS changed = ROW_COUNT;
	RETURN changed = cardinality(acks);
END
$$;

-- Binds shards to their writers after the writes, and gives positions to their new events, which have shard 0.
CREATE FUNCTION journal_bind_all(_cluster text, bindings journal_shard_lock[], heads journal_expected_head[]) RETURNS SETOF journal_finding LANGUAGE plpgsql AS $$
DECLARE
	ids bigint[];
	bases bigint[];
	losers text[];
	winners text[];
BEGIN
	SELECT array_agg(s.id), array_agg(t.writer), array_agg(s.writer) FILTER (WHERE s.writer NOT IN ('', t.writer)) INTO ids, winners, losers
	FROM unnest(bindings) t, LATERAL (
		SELECT id, writer FROM shards WHERE cluster = _cluster AND type = t.type AND shard = t.shard AND term = t.term AND n = t.n
		FOR NO KEY UPDATE SKIP LOCKED) s;
	IF cardinality(ids) IS DISTINCT FROM cardinality(bindings) THEN
		RAISE 'a shard is busy or was claimed' USING ERRCODE = 'TR008';
	ELSIF losers IS NOT NULL THEN
		PERFORM journal_try_fences(losers);
	END IF;
	UPDATE shards SET writer = winners[array_position(ids, id)] WHERE id = ANY (ids) AND writer IS DISTINCT FROM winners[array_position(ids, id)];

	PERFORM FROM unnest(heads) h WHERE h.binding > 0 AND coalesce(
		(SELECT true FROM journal_events WHERE entity = h.entity AND type = h.type AND cluster = _cluster AND seq > h.after AND shard <> 0 LIMIT 1),
		(SELECT seq > greatest(h.after, h.snapshot) FROM journal_snapshots WHERE entity = h.entity AND type = h.type AND cluster = _cluster));
	IF FOUND THEN
		RAISE 'an entity was changed concurrently' USING ERRCODE = 'TR005';
	END IF;
	bases := journal_positions(ids);
	UPDATE journal_events e SET shard = ids[h.binding], position = bases[h.binding] + position FROM unnest(heads) h, LATERAL (
		SELECT ctid AS address FROM journal_events WHERE entity = h.entity AND type = h.type AND cluster = _cluster AND seq > h.after OFFSET 0) one
	WHERE h.binding > 0 AND e.ctid = one.address;
	RETURN QUERY SELECT 'bound', id, base, NULL FROM unnest(ids, bases) s(id, base);
END
$$;

CREATE FUNCTION journal_insert_unique_keys(_cluster text, payload bytea, keys journal_typed_entry[], OUT inserted bigint) LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
	SELECT _cluster, type COLLATE "C", entity, name, substr(payload, key_at, key_len), true, substr(payload, at, len) FROM unnest(keys) ORDER BY 2, 5, 4
	ON CONFLICT DO NOTHING;
	GET DIAGNOSTICS inserted = ROW_COUNT;
END
$$;

-- Applies index entries, and returns NULL or the writes whose unique keys are taken.
CREATE FUNCTION journal_index_all(
	_cluster text, payload bytea, cleared journal_typed_value[], revalued journal_typed_value[], plain_keys journal_typed_entry[], unique_keys journal_typed_entry[]
) RETURNS journal_finding[] LANGUAGE plpgsql AS $$
DECLARE
	old_plain tid[];
	old_unique tid[];
	missing bigint := 0;
	refusals journal_finding[];
BEGIN
	IF cleared IS NOT NULL THEN
		SELECT array_agg(e.ctid) FILTER (WHERE NOT is_unique), array_agg(e.ctid) FILTER (WHERE is_unique) INTO old_plain, old_unique
		FROM unnest(cleared) c, LATERAL (
			SELECT ctid, is_unique FROM journal_index_entries WHERE entity = c.entity AND name = c.name AND type = c.type AND cluster = _cluster OFFSET 0) e;
	END IF;
	IF old_plain IS NOT NULL THEN
		DELETE FROM journal_index_entries WHERE ctid = ANY (old_plain);
	END IF;

	IF unique_keys IS NOT NULL THEN
		missing := cardinality(unique_keys) - journal_insert_unique_keys(_cluster, payload, unique_keys);
	END IF;
	IF missing > 0 THEN
		SELECT array_agg(journal_found('key_taken', k.write)) INTO refusals FROM unnest(unique_keys) k LEFT JOIN LATERAL (
			SELECT ctid, entity FROM journal_index_entries
			WHERE key = substr(payload, k.key_at, k.key_len) AND name = k.name AND type = k.type AND cluster = _cluster AND is_unique LIMIT 1) e ON true
		WHERE (e.entity = k.entity OR e.ctid IN (SELECT unnest(old_unique))) IS NOT TRUE;
		IF refusals IS NOT NULL THEN
			RETURN refusals;
		END IF;
	END IF;
	IF old_unique IS NOT NULL THEN
		DELETE FROM journal_index_entries WHERE ctid = ANY (old_unique);
	END IF;
	IF missing > 0 THEN -- these keys stay within the request, which has just locked them
		missing := missing - journal_insert_unique_keys(_cluster, payload, unique_keys);
		IF missing > 0 THEN
			RAISE 'an index was changed concurrently' USING ERRCODE = 'TR005';
		END IF;
	END IF;

	IF revalued IS NOT NULL THEN
		UPDATE journal_index_entries e SET value = substr(payload, v.at, v.len) FROM unnest(revalued) v, LATERAL (
			SELECT ctid AS address FROM journal_index_entries WHERE entity = v.entity AND name = v.name AND type = v.type AND cluster = _cluster OFFSET 0) one
		WHERE e.ctid = one.address;
	END IF;
	IF plain_keys IS NOT NULL THEN
		INSERT INTO journal_index_entries (cluster, type, entity, name, key, is_unique, value)
		SELECT _cluster, type, entity, name, substr(payload, key_at, key_len), false, substr(payload, at, len) FROM unnest(plain_keys);
	END IF;
	RETURN NULL;
END
$$;

-- Claims shards, and returns the epoch that each has afterwards. It holds up no claim for a shard or fence that is busy:
-- such a claim gets no row, and must be made by itself.
CREATE FUNCTION journal_claim_all(_cluster text, claims journal_typed_tenure[]) RETURNS TABLE (r_claim bigint, r_term bigint, r_n bigint) LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
BEGIN
	INSERT INTO shards (cluster, type, shard, term, n, deleted) SELECT _cluster, type COLLATE "C", shard, term, n, 0 FROM unnest(claims) c
	WHERE (SELECT true FROM shards WHERE cluster = _cluster AND type = c.type AND shard = c.shard) IS NULL ORDER BY 2, 3 ON CONFLICT DO NOTHING;
	RETURN QUERY UPDATE shards s SET term = greatest(s.term, c.term), n = CASE WHEN (s.term, s.n) < (c.term, c.n) THEN c.n ELSE s.n END
	FROM unnest(ARRAY(SELECT (
		SELECT id FROM (SELECT id, writer FROM shards WHERE cluster = _cluster AND type = c.type AND shard = c.shard FOR NO KEY UPDATE SKIP LOCKED) l
		WHERE coalesce(l.writer, '') = '' OR (SELECT true FROM journal_fences WHERE writer = l.writer FOR NO KEY UPDATE SKIP LOCKED)
	) FROM unnest(claims) c), claims) WITH ORDINALITY c(id)
	WHERE s.id = ANY (ARRAY[c.id]) RETURNING c.ordinality, s.term, s.n;
END
$$;

-- Answers questions about any types. All answers are from one snapshot, because the function is STABLE. r_question is the i
-- of a question, and r_kind is one of:
--
--   head    r_a: the entity's sequence number; r_b: its origin or its type's floor; the rest: its snapshot
--   event   an event of a load
--   key     r_name: a key of a loaded entity's commands
--   result  r_data; r_a: when it expires, and r_b: the server's time, both in Unix microseconds
--   value   r_data: that of a shard's key; r_seq: its revision; r_a and r_b: its epoch
--   row     r_key, r_name and r_data: the key, entity and value of an index row
--   large   the answer has more bytes than share, and is incomplete
--
-- room is the size of a page of events.
CREATE FUNCTION journal_read_all(
	_cluster text, payload bytea, loads journal_load_query[], results journal_typed_key[], shard_keys journal_typed_key[],
	ascending journal_index_range[], descending journal_index_range[], room bigint, share bigint
) RETURNS TABLE (r_question int, r_kind text, r_seq bigint, r_checksum bigint, r_name text, r_data bytea, r_a bigint, r_b bigint, r_key bytea)
LANGUAGE plpgsql STABLE AS $$
DECLARE
	setting text := journal_plan_read() || set_config('enable_sort', 'off', true);
	_now bigint;
BEGIN
	IF loads IS NOT NULL THEN
		RETURN QUERY SELECT q.i, CASE WHEN a.total > share THEN 'large' ELSE a.kind END, a.seq, a.checksum, a.name,
			CASE WHEN a.total <= share THEN a.data END, a.head, a.origin, NULL::bytea
		FROM (
			SELECT q.*, (SELECT seq FROM journal_events WHERE cluster = _cluster AND type = q.type AND entity = q.entity ORDER BY seq DESC LIMIT 1) AS last
			FROM unnest(loads) q OFFSET 0
		) q LEFT JOIN LATERAL (SELECT * FROM journal_snapshots WHERE cluster = _cluster AND type = q.type AND entity = q.entity LIMIT 1) s ON true,
		LATERAL (
			SELECT 'head', s.seq, s.checksum, s.name, s.data, CASE WHEN q.snapshot THEN length(s.data)::bigint END, greatest(0, s.seq, q.last),
				coalesce(s.origin, CASE WHEN q.snapshot AND q.last IS NULL THEN (SELECT seq FROM journal_floors WHERE cluster = _cluster AND type = q.type) END)
			UNION ALL
			SELECT 'event', seq, checksum, name, data, total, NULL, NULL FROM (
				SELECT seq, checksum, name, data, sum(length(data)) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) AS total FROM journal_events
				WHERE cluster = _cluster AND type = q.type AND entity = q.entity AND seq > greatest(q.after, CASE WHEN q.snapshot THEN s.seq END)
				ORDER BY seq LIMIT CASE WHEN q.last IS NULL THEN 0 ELSE q.most END
			) e WHERE total - length(data) < least(room, share + 1)
			UNION ALL
			(SELECT 'key', NULL, NULL, key, NULL, NULL, NULL, NULL FROM journal_results
			WHERE cluster = _cluster AND type = q.type AND entity = q.entity AND key > 'key:' LIMIT q.keys)
		) a(kind, seq, checksum, name, data, total, head, origin);
	END IF;
	IF results IS NOT NULL THEN
		_now := date_part('epoch', clock()) * 1000000;
		RETURN QUERY SELECT q.i, CASE WHEN length(data) > share THEN 'large' ELSE 'result' END, NULL::bigint, NULL::bigint, NULL,
			CASE WHEN length(data) <= share THEN data END, ((date_part('epoch', expires) - kept_s) * 1000000)::bigint, _now, NULL::bytea
		FROM unnest(results) q,
		LATERAL (SELECT data, expires, kept_s FROM journal_results WHERE cluster = _cluster AND type = q.type AND entity = q.owner AND key = q.key LIMIT 1) r;
	END IF;
	IF shard_keys IS NOT NULL THEN
		RETURN QUERY SELECT q.i, CASE WHEN length(value) > share THEN 'large' ELSE 'value' END, coalesce(v.revision, s.deleted), NULL::bigint, NULL,
			CASE WHEN length(value) <= share THEN value END, v.term, v.n, NULL::bytea
		FROM unnest(shard_keys) q, LATERAL (SELECT id, deleted FROM shards WHERE cluster = _cluster AND type = q.type AND shard = q.owner LIMIT 1) s
		LEFT JOIN LATERAL (SELECT * FROM state WHERE shard = s.id AND key = q.key LIMIT 1) v ON true;
	END IF;
	IF ascending IS NOT NULL THEN
		RETURN QUERY SELECT q.i, CASE WHEN total > share THEN 'large' ELSE 'row' END, NULL::bigint, NULL::bigint, entity, value, NULL::bigint, NULL::bigint, key
		FROM unnest(ascending) q, LATERAL (
			SELECT key, entity, value, sum(length(key) + length(value)) OVER (ORDER BY key, entity ROWS UNBOUNDED PRECEDING) AS total
			FROM journal_index_entries WHERE cluster = _cluster AND type = q.type AND name = q.name AND length(key) > 0
				AND (key, entity) > (substr(payload, q.low_at, q.low_len), coalesce(q.after, '')) AND key < substr(payload, q.high_at, q.high_len)
			ORDER BY key, entity LIMIT q.size
		) e WHERE total - length(key) - length(value) <= share;
	END IF;
	IF descending IS NOT NULL THEN
		RETURN QUERY SELECT q.i, CASE WHEN total > share THEN 'large' ELSE 'row' END, NULL::bigint, NULL::bigint, entity, value, NULL::bigint, NULL::bigint, key
		FROM unnest(descending) q, LATERAL (
			SELECT key, entity, value, sum(length(key) + length(value)) OVER (ORDER BY key DESC, entity DESC ROWS UNBOUNDED PRECEDING) AS total
			FROM journal_index_entries WHERE cluster = _cluster AND type = q.type AND name = q.name AND length(key) > 0
				AND (key, entity) < (substr(payload, q.high_at, q.high_len), coalesce(q.after, '')) AND key >= substr(payload, q.low_at, q.low_len)
			ORDER BY key DESC, entity DESC LIMIT q.size
		) e WHERE total - length(key) - length(value) <= share;
	END IF;
END
$$;

-- Only releases up to 0.5.0 call these. The signatures keep an application's functions with the same names safe.
DROP FUNCTION IF EXISTS
	inbox_acknowledge(text, text, int[], text[], bigint[], bigint[], bigint[], text[], text[]),
	inbox_admit(text, text, text, bigint, text[], bigint[], bigint[]),
	inbox_apply(text, text, int[], text[], bigint[], bigint[], bigint[], text[], text[]),
	inbox_begin(text, bigint, bigint, bigint, bigint[], text, text, int[], text[], bigint[], bigint[], bigint[], text[], text[], text[], text[], bigint[]),
	inbox_missing(text, text, int[], text[], bigint[], bigint[]), inbox_read(text, text, text[], bigint[], bigint, bigint, bigint, bigint),
	inbox_receive(text, text, text[], bigint, bigint, bigint, bigint),
	journal_add_events(text, text, bytea, text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[]),
	journal_add_results(text, text, bytea, text[], text[], bigint[], int[], int[], boolean),
	journal_add_snapshots(text, text, bytea, text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[], boolean),
	journal_append(text, bigint, bigint, bigint, bigint[], text, text, bytea, text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bytea, text[], text[], bigint[], int[], int[]),
	journal_begin(text, bigint, bigint, bigint, bigint[], text),
	journal_bind(text, text, text, text[], bigint[], bigint[], text[], bigint[], bigint[], int[]),
	journal_check(text, text, text, bigint, text[], bigint[], bigint[], text[], bigint[]),
	journal_commit(text, text, text, bigint, bytea, text[], bigint[], bigint[], int[], text[], int[], bigint[], text[], bigint[], text[], bigint[], int[], int[], int[], int[], text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[], text[], text[], bigint[], int[], int[]),
	journal_end(text, bigint, bigint[]),
	journal_index(text, text, bytea, text[], text[], text[], text[], int[], int[], text[], text[], int[], int[], int[], int[], text[], text[], int[], int[], int[], int[], int[]),
	journal_last(text), journal_lock(text, text, text[], bigint[], bigint[], boolean[], int[], bigint[]), journal_lost(text, bigint[]),
	journal_prune(text, text, text[], bigint[]), journal_refuse(text),
	journal_replace_snapshots(text, text, bytea, text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[], tid[]),
	journal_write(text, bigint, bigint, bigint, bigint[], text, text, text[], bigint[], bigint[], text[], bigint[], bigint, int[], text[], bigint[], bigint[], bigint[], text[], text[], bigint[], text[], text[], bigint[], bytea, text[], bigint[], text[], bigint[], int[], int[], bigint[], bigint[], bytea, text[], text[], bigint[], int[], int[], boolean, bytea, text[], text[], bigint[], bigint[], text[], text[], text[], text[], int[], int[], int[], int[], text[], text[], bigint[], boolean);
