-- +goose Up

-- Times are microseconds since 1970. IDs are never reused.
CREATE TABLE inbox_messages (
	id        INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT,
	cluster   TEXT    NOT NULL,
	type      TEXT    NOT NULL,
	entity    TEXT    NOT NULL, -- as in the journal
	recipient BLOB    NOT NULL, -- the entity's exact ID
	due       INTEGER NOT NULL, -- 0 for an immediate message
	sent      INTEGER NOT NULL,
	key       BLOB    NOT NULL,
	reply_to  TEXT    NOT NULL DEFAULT '',
	reminder  TEXT    NOT NULL DEFAULT '',
	repeat    TEXT    NOT NULL DEFAULT '',
	attempts  INTEGER NOT NULL DEFAULT 0,
	error     TEXT    NOT NULL DEFAULT '',
	metadata  TEXT    NOT NULL,
	data      BLOB    NOT NULL
) STRICT;
CREATE INDEX inbox_messages_entity ON inbox_messages (entity, type, cluster, due);
CREATE INDEX inbox_messages_due ON inbox_messages (cluster, due);
CREATE INDEX inbox_messages_reminder ON inbox_messages (entity, type, cluster, reminder) WHERE reminder <> '';

CREATE TABLE inbox_dead_letters (
	id        INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT,
	cluster   TEXT    NOT NULL,
	type      TEXT    NOT NULL,
	entity    TEXT    NOT NULL,
	recipient BLOB    NOT NULL,
	due       INTEGER NOT NULL,
	sent      INTEGER NOT NULL,
	key       BLOB    NOT NULL,
	reply_to  TEXT    NOT NULL,
	reminder  TEXT    NOT NULL,
	repeat    TEXT    NOT NULL,
	attempts  INTEGER NOT NULL,
	error     TEXT    NOT NULL,
	metadata  TEXT    NOT NULL,
	data      BLOB    NOT NULL
) STRICT;
CREATE INDEX inbox_dead_letters_type ON inbox_dead_letters (cluster, type);
CREATE INDEX inbox_dead_letters_reminder ON inbox_dead_letters (entity, type, cluster, reminder) WHERE repeat <> '';

-- +goose Down

DROP TABLE inbox_dead_letters;
DROP TABLE inbox_messages;
