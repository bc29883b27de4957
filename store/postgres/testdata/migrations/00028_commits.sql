-- +goose Up

-- +goose StatementBegin
-- The functions that commit. They take locks in the order of migration 25, and raise the errors of migration 17.
--
-- The server logs the detail of an error, and that of a violated constraint has the key or the row. So both functions raise
-- such an error again without it. For that, each call is a subtransaction, which takes a second transaction ID.

-- Commits the batches of any writers and types, or none of them. r is NULL if they have nothing but events and new results,
-- of entities that their writers know. Most of a small commit's cost is that of its calls and statements, so the usual steps
-- are not functions of their own.
CREATE OR REPLACE FUNCTION journal_apply_all(
	_cluster text, payload bytea, parts journal_part[], bound bigint[], events journal_typed_event[], results journal_typed_result[], r journal_request
) RETURNS SETOF journal_finding LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true);
	p journal_part := parts[1];
	has_more boolean := r IS DISTINCT FROM NULL;
	refusals journal_finding[];
	ids bigint[];
	bases bigint[];
	taken bigint[];
	losers text[];
	gone journal_message_row[];
	repeated journal_message_row[];
	changed bigint;
	_now timestamptz;
	ok boolean;
BEGIN
	IF current_setting('synchronous_commit') <> 'on' THEN
		setting := journal_plan();
	END IF;

	-- Locks 1 and 2, and the checks.
	IF has_more THEN
		IF r.indexes IS NOT NULL THEN
			ok := journal_lock_indexes(r.indexes);
		END IF;
		IF r.locks IS NOT NULL THEN
			SELECT array_agg(id), array_agg(position_floor), array_agg(id) FILTER (WHERE writer <> ''), array_agg(writer) FILTER (WHERE writer <> '')
			INTO ids, bases, taken, losers FROM (
				SELECT s.* FROM (SELECT * FROM unnest(r.locks) WITH ORDINALITY ORDER BY type COLLATE "C", shard OFFSET 0) t, LATERAL (
					SELECT * FROM (SELECT id, position_floor, writer FROM shards
						WHERE t.exclusive AND cluster = _cluster AND type = t.type AND shard = t.shard AND term = t.term AND n = t.n FOR NO KEY UPDATE) x
					UNION ALL
					SELECT id, NULL, NULL FROM (SELECT id FROM shards
						WHERE NOT t.exclusive AND cluster = _cluster AND type = t.type AND shard = t.shard AND term = t.term AND n = t.n FOR SHARE) x
				) s ORDER BY t.ordinality + 0 * s.id) s; -- the sort must follow the locks
			IF cardinality(ids) IS DISTINCT FROM cardinality(r.locks) THEN
				refusals := journal_compare_all(_cluster, r.locks, r.heads);
				IF refusals IS NULL THEN
					RAISE 'a shard was claimed concurrently' USING ERRCODE = 'TR005';
				END IF;
			ELSIF taken IS NOT NULL THEN
				PERFORM journal_try_fences(losers);
				UPDATE shards SET writer = '' WHERE id = ANY (taken);
			END IF;
			IF events IS NOT NULL THEN
				bases := ARRAY(SELECT CASE WHEN s.base IS NOT NULL THEN
					coalesce((SELECT position FROM journal_events WHERE shard = s.id AND position > s.base ORDER BY position DESC LIMIT 1), s.base) END
					FROM (SELECT unnest(ids), unnest(bases)) s(id, base));
			END IF;
			IF num_nonnulls(r.reads, r.promises, r.markers, r.revocations) > 0 THEN
				refusals := refusals || journal_check_transactions(_cluster, payload, r.reads, r.promises, r.markers, r.revocations);
			END IF;
		END IF;
		IF r.heads IS NOT NULL AND refusals IS NULL THEN
			IF r.bindings IS NULL THEN
				-- Without a lower bound, the probe compares every entry of the entity on its index page.
				PERFORM FROM unnest(r.heads) h WHERE h.after <> greatest(0,
					(SELECT seq FROM journal_events WHERE entity = h.entity AND type = h.type AND cluster = _cluster AND seq >= h.after ORDER BY seq DESC LIMIT 1),
					(SELECT seq FROM journal_snapshots WHERE entity = h.entity AND type = h.type AND cluster = _cluster));
			END IF;
			IF FOUND OR r.bindings IS NOT NULL THEN
				refusals := journal_compare_all(_cluster, r.bindings, r.heads);
			END IF;
		END IF;
		IF r.creations IS NOT NULL AND refusals IS NULL THEN -- after the heads, because a purge removes an entity and raises the floor at once
			SELECT ARRAY[journal_found('floor', value => f.seq)] INTO refusals FROM unnest(r.creations) c,
			LATERAL (SELECT seq FROM journal_floors WHERE cluster = _cluster AND type = c.type AND seq >= c.new_at LIMIT 1) f;
		END IF;
		IF r.acks IS NOT NULL AND refusals IS NULL THEN
			SELECT array_agg(m) FILTER (WHERE next = 0), array_agg(m) FILTER (WHERE next <> 0), array_agg(journal_found('no_message', write)) FILTER (WHERE m IS NULL)
			INTO gone, repeated, refusals FROM (
				SELECT a.write, a.next, (SELECT ROW(id, ctid)::journal_message_row FROM inbox_messages
					WHERE entity = a.entity AND type = a.type AND cluster = _cluster AND due = a.due AND id = a.id) AS m
				FROM unnest(r.acks) a OFFSET 0) a;
		END IF;
	END IF;

	-- 3: the writers. A wrong batch number precedes other refusals, because a repeated batch conflicts with itself.
	IF cardinality(parts) = 1 THEN
		UPDATE journal_batches SET batch = p.number, written = now() WHERE writer = p.writer AND batch = p.previous
			AND refusals IS NULL AND (p.fence IS NULL OR EXISTS (SELECT FROM journal_fences WHERE writer = p.writer AND fence = p.fence));
		IF NOT FOUND THEN
			SELECT coalesce(array_agg(journal_found(kind::text, item, value)), refusals) INTO refusals
			FROM unnest(journal_record(journal_batch_of(p), bound, CASE WHEN refusals IS NOT NULL THEN '{}'::journal_fact[] END));
			IF refusals IS NOT NULL THEN
				RETURN QUERY SELECT * FROM unnest(refusals);
				RETURN;
			END IF;
		END IF;
	ELSIF refusals IS NULL THEN
		ok := journal_record_all(parts);
	ELSE
		RETURN;
	END IF;

	-- 4: messages. New ones take no lock that another commit could want.
	IF has_more THEN
		IF r.cancels IS NOT NULL THEN
			gone := gone || journal_find_cancelled(_cluster, r.cancels);
		END IF;
		IF cardinality(gone) > 0 OR repeated IS NOT NULL THEN
			ok := journal_acknowledge(NULL, '{}', gone, repeated);
			IF ok AND repeated IS NOT NULL THEN
				ok := journal_repeat(_cluster, r.acks, gone);
			END IF;
			IF NOT ok THEN
				RAISE 'a message was changed during the commit' USING ERRCODE = 'TR005';
			END IF;
		END IF;
	END IF;

	-- 5 and 6: events and results.
	IF events IS NOT NULL THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT _cluster, type, entity, seq, CASE WHEN shard < 0 THEN ids[-shard] ELSE shard END,
			CASE WHEN shard < 0 THEN bases[-shard] + position ELSE position END, checksum, name, substr(payload, at, len)
		FROM unnest(events);
	END IF;
	IF results IS NOT NULL THEN
		_now := clock();
		IF has_more AND r.may_exist THEN
			WITH stored AS (
				INSERT INTO journal_results (cluster, type, entity, key, expires, data)
				SELECT _cluster, type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results)
				ON CONFLICT DO NOTHING RETURNING type, entity, key
			) SELECT count(*) = 0 INTO ok FROM unnest(r.markers) WHERE (type, owner, key) NOT IN (TABLE stored);
			IF NOT ok THEN
				RAISE 'a transaction was aborted concurrently' USING ERRCODE = 'TR005';
			END IF;
		ELSE
			INSERT INTO journal_results (cluster, type, entity, key, expires, data)
			SELECT _cluster, type, entity, key, _now + ttl_ms * interval '1 millisecond', substr(payload, at, len) FROM unnest(results);
		END IF;
	END IF;

	IF has_more THEN
		IF r.outbox IS NOT NULL THEN
			RETURN QUERY INSERT INTO inbox_messages (cluster, type, entity, due, sent, reply_to, reminder, repeat, metadata, recipient, key, data)
			SELECT _cluster, type, entity, due, sent, coalesce(reply_to, ''), coalesce(reminder, ''), coalesce(repeat, ''), coalesce(metadata, ''),
				substr(payload, at, recipient_len), substr(payload, at + recipient_len, key_len), substr(payload, at + recipient_len + key_len, data_len)
			FROM unnest(r.outbox) RETURNING 'message'::text, NULL::bigint, id, NULL::text;
		END IF;

		-- 7: snapshots. A replaced one is found by its address, because the index would lead through all of its dead versions.
		IF r.added IS NOT NULL THEN
			RETURN QUERY INSERT INTO journal_snapshots AS stored (cluster, type, entity, seq, origin, checksum, name, data)
			SELECT _cluster, type, entity, seq, origin, checksum, name, substr(payload, at, len) FROM unnest(r.added)
			ON CONFLICT (entity, type, cluster) DO UPDATE
				SET seq = excluded.seq, origin = excluded.origin, checksum = excluded.checksum, name = excluded.name, data = excluded.data
				WHERE stored.seq <= ((SELECT jsonb_object_agg(quote_literal(type) || ' ' || entity, after) FROM unnest(r.added))
					-> (quote_literal(stored.type) || ' ' || stored.entity))::bigint
			RETURNING 'snapshot'::text, NULL::bigint, NULL::bigint, ctid::text;
			GET DIAGNOSTICS changed = ROW_COUNT;
			IF changed < cardinality(r.added) THEN
				RAISE 'a snapshot was changed concurrently' USING ERRCODE = 'TR005';
			END IF;
			IF r.replaced IS NOT NULL THEN -- those that precede an added one are locked out of order
				PERFORM FROM unnest(r.replaced) s
				WHERE (s.type COLLATE "C", s.entity COLLATE "C") < (SELECT r.added[changed].type, r.added[changed].entity)
					AND (SELECT true FROM journal_snapshots WHERE ctid = s.address -- which another row may have by now
						AND (entity = s.entity AND type = s.type AND cluster = _cluster) IS TRUE FOR NO KEY UPDATE SKIP LOCKED) IS NULL;
				IF FOUND THEN
					RAISE 'a snapshot is busy or has moved' USING ERRCODE = 'TR005';
				END IF;
			END IF;
		END IF;
		IF r.replaced IS NOT NULL THEN
			RETURN QUERY UPDATE journal_snapshots stored
			SET seq = s.seq, origin = s.origin, checksum = s.checksum, name = s.name, data = substr(payload, s.at, s.len)
			FROM unnest(r.replaced) s WHERE stored.ctid = s.address
				AND (stored.entity = s.entity AND stored.type = s.type AND stored.cluster = _cluster AND stored.seq = s.after) IS TRUE
			RETURNING 'snapshot'::text, NULL::bigint, NULL::bigint, stored.ctid::text;
			GET DIAGNOSTICS changed = ROW_COUNT;
			IF changed < cardinality(r.replaced) THEN
				RAISE 'a snapshot has moved' USING ERRCODE = 'TR005';
			END IF;
		END IF;

		-- Lock 2 of the owners' batches. Old events may be many, so they are pruned first. New ones need their positions.
		IF r.prunings IS NOT NULL THEN
			setting := journal_plan();
			PERFORM journal_delete_events(ARRAY(SELECT e.ctid FROM unnest(r.prunings) g, LATERAL (
				SELECT ctid FROM journal_events WHERE entity = g.entity AND type = g.type AND cluster = _cluster AND seq <= least(g.up_to, g.after) OFFSET 0) e));
		END IF;
		IF r.bindings IS NOT NULL THEN
			RETURN QUERY SELECT * FROM journal_bind_all(_cluster, r.bindings, r.heads);
		END IF;
		IF r.prunings IS NOT NULL AND events IS NOT NULL THEN
			PERFORM journal_delete_events(ARRAY(SELECT e.ctid FROM unnest(r.prunings) g, LATERAL (
				SELECT ctid FROM journal_events WHERE entity = g.entity AND type = g.type AND cluster = _cluster AND seq > g.after AND seq <= g.up_to OFFSET 0) e
				WHERE g.up_to > g.after));
		END IF;
	END IF;
	IF cardinality(parts) > 1 THEN
		RETURN QUERY SELECT 'fence', q.ordinality, journal_confirm(journal_batch_of(parts[q.ordinality]), bound[q.low:q.high]), NULL
		FROM unnest(parts) WITH ORDINALITY q
		WHERE q.fence IS NOT NULL AND (SELECT true FROM journal_fences WHERE writer = q.writer AND fence = q.fence FOR SHARE SKIP LOCKED) IS NULL;
	ELSIF p.fence IS NOT NULL THEN
		PERFORM FROM journal_fences WHERE writer = p.writer AND fence = p.fence FOR SHARE SKIP LOCKED;
		IF NOT FOUND THEN
			RETURN NEXT journal_found('fence', 1, journal_confirm(journal_batch_of(p), bound));
		END IF;
	END IF;

	IF has_more THEN
		-- 8 and 9: index entries.
		IF r.indexes IS NOT NULL THEN
			refusals := journal_index_all(_cluster, payload, r.cleared, r.revalued, r.plain_keys, r.unique_keys);
			IF refusals IS NOT NULL THEN
				RETURN QUERY SELECT * FROM unnest(refusals || journal_found('undo'));
				RETURN;
			END IF;
		END IF;
		IF r.recalls IS NOT NULL THEN
			ok := journal_recall(_cluster, r.recalls);
		END IF;
		IF r.inboxes IS NOT NULL THEN
			RETURN QUERY SELECT 'first', NULL::bigint, (SELECT id FROM inbox_messages
				WHERE entity = i.entity AND type = i.type AND cluster = _cluster AND due = 0 AND id >= i.id ORDER BY id LIMIT 1), NULL
			FROM unnest(r.inboxes) i;
			setting := inbox_state(false);
			RETURN NEXT journal_found('inbox', detail => split_part(setting, '|', 1), value => split_part(setting, '|', 2)::bigint);
		END IF;
	END IF;
	RETURN NEXT journal_found('done');
EXCEPTION WHEN integrity_constraint_violation THEN
	RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM;
END
$$;

-- journal_apply_one is journal_apply_all for one event or one state, with at most one new result, in a shard that is bound
-- to the writer. It takes the same locks in the same order. known means that the entity's sequence number needs no check.
-- _position is that of the event, and NULL for a state. address is that of the state to replace, if the writer knows it.
-- _fence is NULL if the writer has lost another shard since it last used this one, so that the binding must be confirmed.
--
-- It returns the address of the new row. If the writer's knowledge is outdated, it changes nothing and returns NULL, and the
-- caller gets the reason from journal_apply_all.
CREATE OR REPLACE FUNCTION journal_apply_one(
	_writer text, previous bigint, number bigint, _fence bigint, _shard bigint,
	_cluster text, _type text, _entity text, after bigint, known boolean,
	_seq bigint, _name text, _checksum bigint, _data bytea, _position bigint, _origin bigint, address tid,
	_key text, ttl_ms bigint, result bytea
) RETURNS tid LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true)
		|| CASE WHEN current_setting('synchronous_commit') <> 'on' THEN journal_plan() END;
BEGIN
	IF _fence IS NULL THEN -- one snapshot has both rows, so the binding holds until that fence is raised
		SELECT fence INTO _fence FROM journal_fences WHERE writer = _writer AND (SELECT writer FROM shards WHERE id = _shard) = _writer;
	END IF;
	UPDATE journal_batches SET batch = number, written = now() WHERE writer = _writer AND batch = previous
		AND EXISTS (SELECT FROM journal_fences WHERE writer = _writer AND fence = _fence)
		AND (known OR after = greatest(0,
			(SELECT seq FROM journal_events WHERE entity = _entity AND type = _type AND cluster = _cluster AND seq >= after ORDER BY seq DESC LIMIT 1),
			(SELECT seq FROM journal_snapshots WHERE entity = _entity AND type = _type AND cluster = _cluster)));
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF _position IS NOT NULL THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		VALUES (_cluster, _type, _entity, _seq, _shard, _position, _checksum, _name, _data) RETURNING ctid INTO address;
	END IF;
	IF _key IS NOT NULL THEN
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		VALUES (_cluster, _type, _entity, _key, clock() + ttl_ms * interval '1 millisecond', result);
	END IF;
	IF _position IS NULL THEN
		IF address IS NULL THEN
			INSERT INTO journal_snapshots AS stored (cluster, type, entity, seq, origin, checksum, name, data)
			VALUES (_cluster, _type, _entity, _seq, _origin, _checksum, _name, _data)
			ON CONFLICT (entity, type, cluster) DO UPDATE SET seq = _seq, origin = _origin, checksum = _checksum, name = _name, data = _data
			WHERE stored.seq <= after RETURNING ctid INTO address;
		ELSE
			UPDATE journal_snapshots SET seq = _seq, origin = _origin, checksum = _checksum, name = _name, data = _data
			WHERE ctid = address AND (entity = _entity AND type = _type AND cluster = _cluster AND seq = after) IS TRUE RETURNING ctid INTO address;
		END IF;
		IF NOT FOUND THEN
			RAISE 'a snapshot has changed or moved' USING ERRCODE = 'TR005';
		END IF;
	END IF;
	PERFORM FROM journal_fences WHERE writer = _writer AND fence = _fence FOR SHARE SKIP LOCKED;
	IF NOT FOUND THEN
		PERFORM journal_confirm(journal_batch_of(ROW(_writer, previous, number, _fence, 1, 1)), ARRAY[_shard]);
	END IF;
	RETURN address;
EXCEPTION WHEN integrity_constraint_violation THEN
	RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM;
END
$$;

-- Only releases before 0.9.0 use these functions and types. The schema may be shared with an application, so a function is
-- named with its signature, and a type is dropped only if one of the functions shows that it is ours.
DO $$
DECLARE
	unused text := (
		SELECT string_agg(DISTINCT t.oid::regtype::text, ', ') FROM pg_proc p, pg_type t
		WHERE p.pronamespace = t.typnamespace AND t.typnamespace = quote_ident(current_schema())::regnamespace AND (
			p.proname = 'journal_apply' AND p.proargtypes[0] = 'journal_batch'::regtype AND t.typname IN (
				'journal_cancel', 'journal_entries', 'journal_event', 'journal_head', 'journal_index_key', 'journal_index_value',
				'journal_mail', 'journal_pruning', 'journal_result', 'journal_snapshot', 'journal_tenure')
			OR p.proname = 'journal_mark_after' AND p.proargtypes[0] = 'journal_batch'::regtype AND t.typname IN (
				'journal_marker', 'journal_step', 'journal_step_kind', 'journal_typed_head', 'journal_typed_state')));
BEGIN
	DROP FUNCTION IF EXISTS
		journal_apply(journal_batch, bigint[], bytea, journal_event[], journal_result[], journal_tenure[], journal_head[], journal_snapshot[], journal_snapshot[], journal_pruning[], journal_mail, journal_entries),
		journal_apply_entries(journal_batch, bytea, journal_entries),
		journal_apply_events(journal_batch, bigint[], bytea, journal_event[], journal_result[]),
		journal_apply_or_wait(journal_batch, bigint[], bytea, journal_event[], journal_result[], journal_tenure[], journal_head[], journal_snapshot[], journal_snapshot[], journal_pruning[], journal_mail, journal_entries),
		journal_apply_states(text, text, bigint, bigint, bytea, journal_step[], journal_typed_tenure[], journal_typed_result[], journal_typed_state[], journal_typed_state[], journal_typed_head[], journal_promise[], journal_marker[]),
		journal_bind_shards(journal_batch, journal_tenure[], journal_head[]),
		journal_check_reads(text, text[], text[], text[], text[], text[], boolean[], int[], text[]),
		journal_compare(journal_batch, journal_tenure[], journal_head[]), journal_find_reminders(journal_batch, journal_cancel[]),
		journal_insert_unique(journal_batch, bytea, journal_index_key[]),
		journal_load(text, text, text[], bigint[], int[], boolean[], text[], bigint), journal_lock_shards(journal_batch, journal_tenure[]),
		journal_mark(text, bytea, journal_marker[]), journal_mark_after(journal_batch, bytea, journal_marker[]),
		journal_read_key(text, text, text, text), journal_read_results(text, text[], text[], text[]),
		journal_recall_after(journal_batch, journal_message_id[]);
	IF unused IS NOT NULL THEN
		EXECUTE 'DROP TYPE ' || unused;
	END IF;
END
$$;
-- +goose StatementEnd
