-- +goose Up

-- Lets a purge read only the deleted entities. The data x'ff' marks a deletion that events follow.
CREATE INDEX journal_snapshots_deleted ON journal_snapshots (cluster, type, entity) WHERE seq = origin AND data < x'ff';

-- +goose Down

DROP INDEX journal_snapshots_deleted;
