-- +goose Up

-- The immediate messages of each entity that has some. Triggers maintain the sums, so they also
-- count the writes of earlier releases.
CREATE TABLE inbox_backlogs (
	entity   TEXT    NOT NULL,
	type     TEXT    NOT NULL,
	cluster  TEXT    NOT NULL,
	messages INTEGER NOT NULL,
	bytes    INTEGER NOT NULL,
	PRIMARY KEY (entity, type, cluster)
) STRICT, WITHOUT ROWID;

INSERT INTO inbox_backlogs
SELECT entity, type, cluster, count(*), sum(length(data)) FROM inbox_messages WHERE due = 0 GROUP BY entity, type, cluster;

-- +goose StatementBegin
CREATE TRIGGER inbox_backlogs_add AFTER INSERT ON inbox_messages WHEN new.due = 0 BEGIN
	INSERT INTO inbox_backlogs VALUES (new.entity, new.type, new.cluster, 1, length(new.data))
	ON CONFLICT DO UPDATE SET messages = messages + 1, bytes = bytes + excluded.bytes;
END;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TRIGGER inbox_backlogs_remove AFTER DELETE ON inbox_messages WHEN old.due = 0 BEGIN
	DELETE FROM inbox_backlogs WHERE entity = old.entity AND type = old.type AND cluster = old.cluster AND messages = 1;
	UPDATE inbox_backlogs SET messages = messages - 1, bytes = bytes - length(old.data)
	WHERE entity = old.entity AND type = old.type AND cluster = old.cluster;
END;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TRIGGER inbox_backlogs_move AFTER UPDATE OF due ON inbox_messages WHEN (old.due = 0) <> (new.due = 0) BEGIN
	INSERT INTO inbox_backlogs VALUES (new.entity, new.type, new.cluster, iif(new.due = 0, 1, -1), iif(new.due = 0, 1, -1) * length(new.data))
	ON CONFLICT DO UPDATE SET messages = messages + excluded.messages, bytes = bytes + excluded.bytes;
	DELETE FROM inbox_backlogs WHERE entity = new.entity AND type = new.type AND cluster = new.cluster AND messages = 0;
END;
-- +goose StatementEnd

-- +goose Down

DROP TRIGGER inbox_backlogs_move;
DROP TRIGGER inbox_backlogs_remove;
DROP TRIGGER inbox_backlogs_add;
DROP TABLE inbox_backlogs;
