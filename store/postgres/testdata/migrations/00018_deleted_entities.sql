-- +goose Up

-- Lets a purge skip the entities that cannot be deleted ones. The exact condition, seq = origin, would
-- name a column that every commit changes, and so make each of them write to all indexes of the table.
-- +troupe Index journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE origin > 0

-- A table that was never used gets it now, because a concurrent build waits for every older
-- transaction of the database.
SET LOCAL lock_timeout = '2s';
-- +goose StatementBegin
DO $$
BEGIN
	IF pg_relation_size('journal_snapshots') = 0 THEN
		CREATE INDEX journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE origin > 0;
	END IF;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP INDEX IF EXISTS journal_snapshots_deleted;
