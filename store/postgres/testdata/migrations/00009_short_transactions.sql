-- +goose Up

-- Finds the timed messages that were inserted after a given one. See timedFloor in the driver.
-- +troupe Index inbox_messages_timed ON inbox_messages (cluster, id) WHERE due <> 0

-- A table that was never used gets it now, because a concurrent build waits for every older
-- transaction of the database.
SET LOCAL lock_timeout = '2s';
-- +goose StatementBegin
DO $$
BEGIN
	IF pg_relation_size('inbox_messages') = 0 THEN
		CREATE INDEX inbox_messages_timed ON inbox_messages (cluster, id) WHERE due <> 0;
	END IF;
END
$$;
-- +goose StatementEnd

-- As in version 8. It also does the part of the driver's preamble that a commit needs, which costs
-- far less here than in a statement that is parsed and planned each time.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_plan() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	setting text;
BEGIN
	IF current_setting('transaction_read_only') = 'on' THEN
		RAISE read_only_sql_transaction;
	END IF;
	IF current_setting('synchronous_commit') <> 'on' AND current_setting('synchronous_commit') <> 'remote_apply' THEN
		setting := set_config('synchronous_commit', 'on', true);
	END IF;
	RETURN set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true)
		|| set_config('enable_hashjoin', 'off', true) || set_config('enable_mergejoin', 'off', true);
END
$$;
-- +goose StatementEnd

-- Starts a transaction on the inbox, in place of the driver's preamble, and returns inbox_state. If
-- _after is not NULL, it appends the number and the earliest due time of the timed messages with a
-- higher ID. That time is 0 if there are too many to read.
-- +goose StatementBegin
CREATE FUNCTION inbox_start(probe boolean, _cluster text, _after bigint) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan() || set_config('enable_sort', 'off', true);
	state text := inbox_state(probe); -- first, so that the query below sees every settled ID
	m record;
	n int := 0;
	earliest bigint;
BEGIN
	IF current_setting('bytea_output') <> 'hex' OR pg_client_encoding() <> getdatabaseencoding() THEN
		setting := set_config('bytea_output', 'hex', true) || set_config('client_encoding', getdatabaseencoding(), true);
	END IF;
	IF _after IS NULL THEN
		RETURN state;
	END IF;
	FOR m IN SELECT due FROM inbox_messages WHERE cluster = _cluster AND due <> 0 AND id > _after ORDER BY id LIMIT 1000 LOOP
		n := n + 1;
		earliest := least(earliest, m.due);
	END LOOP;
	RETURN concat(state, '|', n, '|', CASE WHEN n < 1000 THEN earliest ELSE 0 END);
END
$$;
-- +goose StatementEnd

-- Like inbox_read, but skips the timed messages that were due before timed_floor. It needs the
-- settings of inbox_start.
-- +goose StatementBegin
CREATE FUNCTION inbox_pages(
	_cluster text, _type text, entities text[], floors bigint[], timed_floor bigint,
	_now bigint, most bigint, most_bytes bigint, room bigint
) RETURNS SETOF inbox_messages LANGUAGE plpgsql STABLE AS $$
DECLARE
	_entity text;
	m inbox_messages;
	i int := 0;
	first_id bigint;
	taken int;
	bytes bigint;
BEGIN
	FOREACH _entity IN ARRAY entities LOOP
		i := i + 1;
		first_id := floors[i];
		<<scan>> LOOP
			taken := 0;
			bytes := 0;
			FOR m IN
				(SELECT * FROM inbox_messages WHERE entity = _entity AND type = _type AND cluster = _cluster
					AND due = 0 AND id >= first_id ORDER BY id)
				UNION ALL
				(SELECT * FROM inbox_messages WHERE entity = _entity AND type = _type AND cluster = _cluster
					AND due >= timed_floor ORDER BY due, id)
			LOOP
				IF m.due > _now OR taken >= most OR bytes >= most_bytes OR room <= 0 THEN
					m.data := NULL;
					RETURN NEXT m;
					EXIT scan WHEN m.due > 0;
					first_id := NULL; -- a long backlog must not starve reminders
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

-- Is journal_begin for a batch with acknowledgements or cancellations, which it also applies. It
-- catches the exception for a missing message, which the server would log with all payloads. The
-- k_* list has the cancellations for which the writer knows that the reminder is not due earlier.
-- +goose StatementBegin
CREATE FUNCTION inbox_begin(
	_writer text, _previous bigint, _batch bigint, _fence bigint, bound bigint[],
	_cluster text, _type text, a_write int[], a_entity text[], a_due bigint[], a_id bigint[], a_next bigint[],
	c_entity text[], c_name text[], k_entity text[], k_name text[], k_due bigint[]
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	outcome text;
	applied boolean;
	setting text;
	places tid[];
BEGIN
	outcome := journal_begin(_writer, _previous, _batch, _fence, bound, NULL);
	IF outcome IS NULL AND cardinality(a_id) + cardinality(c_name) > 0 THEN
		applied := inbox_apply(_cluster, _type, a_write, a_entity, a_due, a_id, a_next, c_entity, c_name);
	END IF;
	IF outcome IS NULL AND cardinality(k_name) > 0 THEN
		-- The index of reminders leads through every deleted row of that name. The primary key starts
		-- after them, but reads the entity's other reminders, so it is used only if they are few.
		setting := set_config('enable_sort', 'off', true);
		places := ARRAY(SELECT m.place FROM (
			SELECT k.*, EXISTS (SELECT FROM inbox_messages
				WHERE entity = k.entity AND type = _type AND cluster = _cluster AND due >= k.due OFFSET 8) AS many
			FROM unnest(k_entity, k_name, k_due) k(entity, name, due) OFFSET 0
		) k, LATERAL (
			SELECT * FROM (SELECT ctid FROM inbox_messages WHERE NOT k.many AND entity = k.entity AND type = _type AND cluster = _cluster
				AND due >= k.due AND (reminder = k.name) IS TRUE FOR UPDATE) by_time
			UNION ALL
			SELECT * FROM (SELECT ctid FROM inbox_messages WHERE k.many AND entity = k.entity AND type = _type AND cluster = _cluster
				AND reminder <> '' AND reminder BETWEEN k.name AND k.name ORDER BY reminder FOR UPDATE) by_name
		) m(place));
		setting := set_config('enable_sort', 'on', true);
		DELETE FROM inbox_messages WHERE ctid = ANY (places);
	END IF;
	RETURN outcome;
EXCEPTION WHEN SQLSTATE 'TR004' THEN
	GET STACKED DIAGNOSTICS outcome = PG_EXCEPTION_DETAIL;
	RETURN 'mail ' || outcome;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION inbox_begin, inbox_pages, inbox_start;
DROP INDEX IF EXISTS inbox_messages_timed;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_plan() RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	RETURN set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('jit', 'off', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true)
		|| set_config('enable_hashjoin', 'off', true) || set_config('enable_mergejoin', 'off', true);
END
$$;
-- +goose StatementEnd
