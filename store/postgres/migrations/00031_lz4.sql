-- The server compresses a row above 2 kB. Its default method, pglz, takes most of the time of a large state's commit.
-- This changes only the catalog: old rows stay as they are, and stay readable.
--
-- Running nodes queue behind ALTER TABLE, so give up if a backup or a long query holds a table.
SET LOCAL lock_timeout = '2s';
DO $$
DECLARE
	one text;
BEGIN
	IF EXISTS (SELECT FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)) THEN -- from version 14 on
		FOREACH one IN ARRAY '{journal_events, journal_snapshots, journal_results, inbox_messages}'::text[] LOOP
			EXECUTE format('ALTER TABLE %I ALTER data SET COMPRESSION lz4', one);
		END LOOP;
	END IF;
END
$$;
