-- Every stored entity has a snapshot or its first event, so these two indexes list a type. Neither
-- has a column that a commit changes.
-- +troupe Index journal_snapshots_type ON journal_snapshots (cluster, type, entity)
-- +troupe Index journal_events_first ON journal_events (cluster, type, entity) WHERE seq = 1

-- Tables that were never used get them now, because a concurrent build waits for every older
-- transaction of the database.
SET LOCAL lock_timeout = '2s';
DO $$
BEGIN
	IF pg_relation_size('journal_snapshots') = 0 THEN
		CREATE INDEX journal_snapshots_type ON journal_snapshots (cluster, type, entity);
	END IF;
	IF pg_relation_size('journal_events') = 0 THEN
		CREATE INDEX journal_events_first ON journal_events (cluster, type, entity) WHERE seq = 1;
	END IF;
END
$$;

CREATE TABLE journal_floors (
	cluster text COLLATE "C" NOT NULL,
	type    text COLLATE "C" NOT NULL,
	seq     bigint           NOT NULL, -- the highest of a purged entity
	PRIMARY KEY (cluster, type)
);
