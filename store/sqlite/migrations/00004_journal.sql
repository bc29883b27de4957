-- +goose Up

ALTER TABLE shards ADD COLUMN position INTEGER NOT NULL DEFAULT 0; -- of the shard's last event

-- Times are microseconds since 1970.
CREATE TABLE journal_events (
	cluster  TEXT    NOT NULL,
	type     TEXT    NOT NULL,
	entity   TEXT    NOT NULL,
	seq      INTEGER NOT NULL,
	shard    INTEGER NOT NULL, -- shards.id
	position INTEGER NOT NULL,
	written  INTEGER NOT NULL,
	checksum INTEGER NOT NULL,
	name     TEXT    NOT NULL,
	data     BLOB    NOT NULL,
	PRIMARY KEY (entity, type, cluster, seq),
	UNIQUE (shard, position)
) STRICT;

CREATE TABLE journal_snapshots (
	cluster  TEXT    NOT NULL,
	type     TEXT    NOT NULL,
	entity   TEXT    NOT NULL,
	seq      INTEGER NOT NULL,
	origin   INTEGER NOT NULL, -- seq of the entity's last deletion
	checksum INTEGER NOT NULL,
	name     TEXT    NOT NULL,
	data     BLOB    NOT NULL,
	PRIMARY KEY (entity, type, cluster)
) STRICT;

CREATE TABLE journal_results (
	cluster TEXT    NOT NULL,
	type    TEXT    NOT NULL,
	entity  TEXT    NOT NULL,
	key     TEXT    NOT NULL,
	expires INTEGER NOT NULL,
	data    BLOB    NOT NULL,
	PRIMARY KEY (entity, type, cluster, key)
) STRICT;
CREATE INDEX journal_results_expires ON journal_results (expires);

CREATE TABLE journal_writers (
	writer  TEXT    NOT NULL PRIMARY KEY,
	batch   INTEGER NOT NULL, -- the last one committed
	written INTEGER NOT NULL
) STRICT;

-- +goose Down

DROP TABLE journal_writers;
DROP TABLE journal_results;
DROP TABLE journal_snapshots;
DROP TABLE journal_events;
ALTER TABLE shards DROP COLUMN position;
