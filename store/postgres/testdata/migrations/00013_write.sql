-- +goose Up

-- Commits a batch, apart from its snapshots, deletions and bindings. Most of a small commit's cost is
-- that of its function calls and statements, so this one runs only those that the batch needs. An array
-- that is not needed may be NULL.
--
-- It returns the reason why it wrote nothing, or "done" and further parts. Unless _last is set, the
-- caller must end the transaction with journal_end.
-- +goose StatementBegin
CREATE FUNCTION journal_write(
	_writer text, _previous bigint, _batch bigint, _fence bigint, bound bigint[], _cluster text, _type text,
	t_shard text[], t_term bigint[], t_n bigint[], -- tenures that are not bound
	p_entity text[], p_after bigint[], new_at bigint, -- writes to check, and the lowest Write.NewAt
	a_write int[], a_entity text[], a_due bigint[], a_id bigint[], a_next bigint[], -- acknowledgements
	c_entity text[], c_name text[], c_due bigint[], -- cancellations; the earliest due time is -1 if unknown
	x_type text[], x_entity text[], x_id bigint[], -- recalls
	e_payload bytea, e_entity text[], e_seq bigint[], e_name text[], e_sum bigint[], e_at int[], e_len int[],
	e_shard bigint[], e_position bigint[],
	r_payload bytea, r_entity text[], r_key text[], r_ttl bigint[], r_at int[], r_len int[], may_exist boolean,
	m_payload bytea, m_type text[], m_entity text[], m_due bigint[], m_sent bigint[], m_reply text[], m_reminder text[],
	m_repeat text[], m_metadata text[], m_at int[], m_r int[], m_k int[], m_d int[],
	h_type text[], h_entity text[], h_floor bigint[], -- inboxes whose first message is wanted; none has an ID below the floor
	_last boolean
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true);
	doubtful boolean := t_shard IS NOT NULL;
	refused text;
	done text := 'done';
	highest bigint;
	places tid[];
	changed bigint;
	ids text;
BEGIN
	IF current_setting('synchronous_commit') <> 'on' OR current_setting('transaction_read_only') = 'on' OR NOT _last THEN
		setting := journal_plan();
	END IF;

	IF p_entity IS NOT NULL AND NOT doubtful THEN
		PERFORM FROM (SELECT unnest(p_entity), unnest(p_after)) w(entity, after) WHERE w.after <> greatest(0,
			(SELECT seq FROM journal_events WHERE entity = w.entity AND type = _type AND cluster = _cluster AND seq >= w.after
				ORDER BY seq DESC LIMIT 1),
			(SELECT seq FROM journal_snapshots WHERE entity = w.entity AND type = _type AND cluster = _cluster));
		doubtful := FOUND;
	END IF;
	IF doubtful THEN
		refused := journal_check(_cluster, _type, _writer, _previous, t_shard, t_term, t_n, p_entity, p_after);
		IF refused IS NOT NULL THEN
			RETURN refused;
		END IF;
	END IF;
	IF new_at IS NOT NULL THEN -- after the heads, because a purge removes an entity and raises the floor at once
		SELECT seq INTO highest FROM journal_floors WHERE cluster = _cluster AND type = _type AND seq >= new_at;
		IF FOUND THEN
			changed := journal_last(_writer);
			RETURN CASE WHEN changed = _previous THEN 'floor ' || highest ELSE 'last ' || changed END;
		END IF;
	END IF;
	IF a_id IS NOT NULL THEN
		SELECT array_agg(place) FILTER (WHERE next = 0), string_agg(write::text, ',') FILTER (WHERE place IS NULL) INTO places, refused
		FROM (
			SELECT a.write, a.next,
				(SELECT ctid FROM inbox_messages WHERE entity = a.entity AND type = _type AND cluster = _cluster AND due = a.due AND id = a.id) AS place
			FROM (SELECT unnest(a_write), unnest(a_entity), unnest(a_due), unnest(a_id), unnest(a_next)) a(write, entity, due, id, next) OFFSET 0
		) a;
		IF refused IS NOT NULL THEN
			RETURN journal_begin(_writer, _previous, _batch, _fence, bound, refused);
		END IF;
	END IF;

	UPDATE journal_batches SET batch = _batch, written = now() WHERE writer = _writer AND batch = _previous
		AND EXISTS (SELECT FROM journal_fences WHERE writer = _writer AND fence = _fence);
	IF NOT FOUND THEN
		refused := journal_begin(_writer, _previous, _batch, _fence, bound, NULL);
		IF refused IS NOT NULL THEN
			RETURN refused;
		END IF;
	END IF;

	IF a_id IS NOT NULL THEN
		DELETE FROM inbox_messages WHERE ctid = ANY (places) AND (id = ANY (a_id)) IS TRUE;
		GET DIAGNOSTICS changed = ROW_COUNT;
		IF changed < cardinality(a_id) THEN
			FOR i IN 1 .. cardinality(a_id) LOOP
				CONTINUE WHEN a_next[i] = 0;
				UPDATE inbox_messages SET due = a_next[i], attempts = 0, error = ''
				WHERE entity = a_entity[i] AND type = _type AND cluster = _cluster AND due = a_due[i] AND id = a_id[i];
				changed := changed + FOUND::int;
			END LOOP;
			IF changed < cardinality(a_id) THEN
				RAISE 'a message was changed during the commit' USING ERRCODE = 'TR005';
			END IF;
		END IF;
	END IF;
	IF c_name IS NOT NULL THEN
		-- The index of reminders leads through every deleted row of a name. The primary key starts after
		-- them, but reads the entity's other reminders, so it is used only if they are few. The order
		-- selects the index of reminders, and the locks keep the rows in their places.
		setting := set_config('enable_sort', 'off', true);
		places := ARRAY(SELECT m.place FROM (
			SELECT c.*, c.due >= 0 AND NOT EXISTS (SELECT FROM inbox_messages
				WHERE entity = c.entity AND type = _type AND cluster = _cluster AND due >= c.due OFFSET 8) AS few
			FROM (SELECT unnest(c_entity), unnest(c_name), unnest(c_due)) c(entity, name, due) WHERE c.name <> '' OFFSET 0
		) c, LATERAL (
			SELECT * FROM (SELECT ctid FROM inbox_messages WHERE c.few AND entity = c.entity AND type = _type AND cluster = _cluster
				AND due >= c.due AND (reminder = c.name) IS TRUE FOR UPDATE) by_time
			UNION ALL
			SELECT * FROM (SELECT ctid FROM inbox_messages WHERE NOT c.few AND entity = c.entity AND type = _type AND cluster = _cluster
				AND reminder <> '' AND reminder BETWEEN c.name AND c.name ORDER BY reminder FOR UPDATE) by_name
		) m(place));
		IF '' = ANY (c_name) THEN
			places := places || ARRAY(SELECT m.ctid FROM (SELECT unnest(c_entity), unnest(c_name)) c(entity, name), LATERAL (
				SELECT ctid FROM inbox_messages WHERE entity = c.entity AND type = _type AND cluster = _cluster AND reminder <> ''
				ORDER BY reminder FOR UPDATE) m WHERE c.name = '');
		END IF;
		setting := set_config('enable_sort', 'on', true);
		IF cardinality(places) > 0 THEN
			DELETE FROM inbox_messages WHERE ctid = ANY (places);
		END IF;
	END IF;
	IF x_id IS NOT NULL THEN -- waiting for the recipient's commit could deadlock
		DELETE FROM inbox_messages WHERE ctid = ANY (ARRAY(
			SELECT m.ctid FROM (SELECT unnest(x_type), unnest(x_entity), unnest(x_id)) x(type, entity, id), LATERAL (
				SELECT ctid FROM inbox_messages WHERE entity = x.entity AND type = x.type AND cluster = _cluster AND due = 0 AND id = x.id
				FOR UPDATE SKIP LOCKED) m));
	END IF;

	IF e_entity IS NOT NULL THEN
		INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT _cluster, _type, entity, seq, shard, position, sum, name, substr(e_payload, at, len)
		FROM (SELECT unnest(e_entity), unnest(e_seq), unnest(e_name), unnest(e_sum), unnest(e_at), unnest(e_len),
			unnest(e_shard), unnest(e_position)) e(entity, seq, name, sum, at, len, shard, position);
	END IF;
	IF r_key IS NOT NULL THEN
		setting := journal_add_results(_cluster, _type, r_payload, r_entity, r_key, r_ttl, r_at, r_len, may_exist);
	END IF;
	IF m_type IS NOT NULL THEN
		WITH stored AS (
			INSERT INTO inbox_messages (cluster, type, entity, due, sent, reply_to, reminder, repeat, metadata, recipient, key, data)
			SELECT _cluster, type, entity, due, sent, reply, reminder, repeat, metadata,
				substr(m_payload, at, r), substr(m_payload, at + r, k), substr(m_payload, at + r + k, d)
			FROM (SELECT unnest(m_type), unnest(m_entity), unnest(m_due), unnest(m_sent), unnest(m_reply), unnest(m_reminder),
				unnest(m_repeat), unnest(m_metadata), unnest(m_at), unnest(m_r), unnest(m_k), unnest(m_d)
			) m(type, entity, due, sent, reply, reminder, repeat, metadata, at, r, k, d)
			RETURNING id
		) SELECT array_agg(id)::text INTO ids FROM stored;
		done := done || ';ids ' || ids;
	END IF;
	IF h_type IS NOT NULL THEN
		done := done || ';firsts ' || ARRAY(
			SELECT coalesce((SELECT id FROM inbox_messages WHERE entity = h.entity AND type = h.type AND cluster = _cluster
				AND due = 0 AND id >= h.floor ORDER BY id LIMIT 1), 0)
			FROM (SELECT unnest(h_type), unnest(h_entity), unnest(h_floor)) h(type, entity, floor))::text || ';state ' || inbox_state(false);
	END IF;

	IF NOT _last THEN
		RETURN done;
	END IF;
	PERFORM FROM journal_fences WHERE writer = _writer AND fence = _fence FOR SHARE;
	IF FOUND THEN
		RETURN done || ';fence ' || _fence::text;
	END IF;
	RETURN done || ';' || journal_end(_writer, _fence, bound);
END
$$;
-- +goose StatementEnd

-- Answers the queries of Load. It is a function so that the server keeps the plan, which costs as much as
-- the reads. Each query yields its events, one row with a head that carries the snapshot, and one with
-- the head -1 if its key has a result. Without a snapshot, the floor takes the place of its origin.
-- +goose StatementBegin
CREATE FUNCTION journal_load(
	_cluster text, _type text, q_entity text[], q_after bigint[], q_limit int[], q_snapshot boolean[], q_key text[], room bigint
) RETURNS TABLE (r_query bigint, r_seq bigint, r_checksum bigint, r_name text, r_data bytea, r_origin bigint, r_head bigint)
LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
BEGIN
	IF current_setting('bytea_output') <> 'hex' OR pg_client_encoding() <> getdatabaseencoding() THEN
		setting := set_config('bytea_output', 'hex', true) || set_config('client_encoding', getdatabaseencoding(), true);
	END IF;
	RETURN QUERY SELECT q.i, r.*
	FROM unnest(q_entity, q_after, q_limit, q_snapshot, q_key) WITH ORDINALITY q(entity, after, most, snapshot, key, i)
	LEFT JOIN LATERAL (SELECT * FROM journal_snapshots WHERE cluster = _cluster AND type = _type AND entity = q.entity LIMIT 1) s ON true,
	LATERAL (
		SELECT s.seq, s.checksum, s.name, CASE WHEN q.snapshot THEN s.data END,
			coalesce(s.origin, CASE WHEN q.snapshot THEN (SELECT seq FROM journal_floors WHERE cluster = _cluster AND type = _type) END),
			greatest(0, s.seq,
				(SELECT seq FROM journal_events WHERE cluster = _cluster AND type = _type AND entity = q.entity ORDER BY seq DESC LIMIT 1))
		UNION ALL
		SELECT seq, checksum, name, data, NULL, NULL FROM (
			SELECT seq, checksum, name, data, sum(octet_length(data)) OVER (ORDER BY seq ROWS UNBOUNDED PRECEDING) AS total
			FROM journal_events
			WHERE cluster = _cluster AND type = _type AND entity = q.entity AND seq > greatest(q.after, CASE WHEN q.snapshot THEN s.seq END)
			ORDER BY seq LIMIT q.most
		) e WHERE total - octet_length(data) < room
		UNION ALL
		(SELECT NULL, NULL, NULL, data, NULL, -1 FROM journal_results
		WHERE q.key <> '' AND cluster = _cluster AND type = _type AND entity = q.entity AND key = q.key LIMIT 1)
	) r;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_write, journal_load;
