-- +goose Up

-- Finds the dead letters of one entity, to erase them.
-- +troupe Index inbox_dead_letters_entity ON inbox_dead_letters (entity, type, cluster)

-- A table that was never used gets it now, because a concurrent build waits for every older
-- transaction of the database.
SET LOCAL lock_timeout = '2s';
-- +goose StatementBegin
DO $$
BEGIN
	IF pg_relation_size('inbox_dead_letters') = 0 THEN
		CREATE INDEX inbox_dead_letters_entity ON inbox_dead_letters (entity, type, cluster);
	END IF;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP INDEX IF EXISTS inbox_dead_letters_entity;
