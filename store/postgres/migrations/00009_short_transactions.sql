-- Finds the timed messages that were inserted after a given one. See timedFloor in the driver.
-- +troupe Index inbox_messages_timed ON inbox_messages (cluster, id) WHERE due <> 0

-- A table that was never used gets it now, because a concurrent build waits for every older
-- transaction of the database.
SET LOCAL lock_timeout = '2s';
DO $$
BEGIN
	IF pg_relation_size('inbox_messages') = 0 THEN
		CREATE INDEX inbox_messages_timed ON inbox_messages (cluster, id) WHERE due <> 0;
	END IF;
END
$$;

-- Keeps a plan that is made for an empty table from scanning a full one, until the transaction ends.
-- It also does the part of the driver's preamble that a commit needs, which costs far less here than
-- in a statement that is parsed and planned each time.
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

-- Starts a transaction on the inbox, in place of the driver's preamble, and returns inbox_state. If
-- _after is not NULL, it appends the number and the earliest due time of the timed messages with a
-- higher ID. That time is 0 if there are too many to read.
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

-- Returns the next messages of each entity, without the timed ones that were due before timed_floor.
-- It needs the settings of inbox_start.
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
