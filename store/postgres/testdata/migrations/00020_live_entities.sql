-- +goose Up

SET LOCAL lock_timeout = '2s';

-- A purge that finds an entity alive copies its origin here, which takes the row out of the index below.
-- The next deletion raises origin and so brings it back. Commits of any release leave this column alone.
ALTER TABLE journal_snapshots ADD COLUMN live_origin bigint;

DROP INDEX IF EXISTS journal_snapshots_deleted;
-- +troupe Index journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE origin > coalesce(live_origin, 0)

-- A table that was never used gets it now, because a concurrent build waits for every older
-- transaction of the database.
-- +goose StatementBegin
DO $$
BEGIN
	IF pg_relation_size('journal_snapshots') = 0 THEN
		CREATE INDEX journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE origin > coalesce(live_origin, 0);
	END IF;
END
$$;
-- +goose StatementEnd

-- +goose Down

ALTER TABLE journal_snapshots DROP COLUMN live_origin;
CREATE INDEX IF NOT EXISTS journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE origin > 0;
