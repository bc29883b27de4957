-- +goose Up

CREATE TABLE projections (
	id         INTEGER NOT NULL PRIMARY KEY,
	cluster    TEXT    NOT NULL,
	name       TEXT    NOT NULL,
	type       TEXT    NOT NULL,
	workers    INTEGER NOT NULL,
	mode       TEXT    NOT NULL DEFAULT 'running',
	generation INTEGER NOT NULL DEFAULT 1,
	resetting  INTEGER NOT NULL DEFAULT 0,
	UNIQUE (cluster, name)
) STRICT;

CREATE TABLE projection_offsets (
	projection INTEGER NOT NULL, -- projections.id
	shard      INTEGER NOT NULL, -- shards.id
	position   INTEGER NOT NULL,
	failure    TEXT    NOT NULL,
	PRIMARY KEY (projection, shard)
) STRICT, WITHOUT ROWID;

-- Events that were deleted from the journal before every projection had read them.
CREATE TABLE journal_retained (
	shard    INTEGER NOT NULL,
	position INTEGER NOT NULL,
	entity   TEXT    NOT NULL,
	seq      INTEGER NOT NULL,
	written  INTEGER NOT NULL,
	checksum INTEGER NOT NULL,
	name     TEXT    NOT NULL,
	data     BLOB    NOT NULL,
	PRIMARY KEY (shard, position)
) STRICT;

-- +goose StatementBegin
CREATE TRIGGER journal_retain AFTER DELETE ON journal_events
WHEN EXISTS (
	SELECT 1 FROM projections p WHERE p.cluster = old.cluster AND p.type = old.type AND p.mode <> 'retired'
	AND old.position > coalesce((SELECT position FROM projection_offsets WHERE projection = p.id AND shard = old.shard), 0))
BEGIN
	INSERT OR IGNORE INTO journal_retained
	VALUES (old.shard, old.position, old.entity, old.seq, old.written, old.checksum, old.name, old.data);
END;
-- +goose StatementEnd

-- +goose Down

DROP TRIGGER journal_retain;
DROP TABLE journal_retained;
DROP TABLE projection_offsets;
DROP TABLE projections;
