-- The server compresses a row above 2 kB. Its default method, pglz, takes most of the time of a large state's commit.
-- This changes only the catalog: old rows stay as they are, and stay readable.
--
-- Running nodes lock these tables in several orders, so a wait for one of them can close a cycle. Each attempt therefore
-- gives its locks back before a commit would time out, and the next begins with the table that was busy. After two
-- seconds of attempts the migration fails, as the others do if a backup or a long query holds a table.
--
-- The server cancels an autovacuum only for a request that has waited for deadlock_timeout, which no attempt does. So the
-- migration first waits for the lock that an autovacuum takes. That lock delays no read and no commit.
DO $$
DECLARE
	tables text[] := '{inbox_messages, journal_events, journal_snapshots, journal_results}';
	one text;
	deadline timestamptz;
BEGIN
	IF NOT EXISTS (SELECT FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)) THEN -- as before version 14
		RETURN;
	END IF;
	PERFORM set_config('lock_timeout', greatest(2000, setting::int + 1000)::text, true) FROM pg_settings WHERE name = 'deadlock_timeout';
	EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', array_to_string(tables, ', '));
	SET LOCAL lock_timeout = '20ms';
	deadline := clock_timestamp() + interval '2s';
	LOOP
		BEGIN
			FOREACH one IN ARRAY tables LOOP
				EXECUTE format('ALTER TABLE %I ALTER data SET COMPRESSION lz4', one);
			END LOOP;
			RETURN;
		EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
			IF clock_timestamp() > deadline THEN
				RAISE;
			END IF;
			tables := one || array_remove(tables, one);
			PERFORM pg_sleep(0.005);
		END;
	END LOOP;
END
$$;
SET LOCAL lock_timeout = '2s';
