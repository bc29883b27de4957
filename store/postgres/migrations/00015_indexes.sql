-- One row for each key that an entity has in an index. The free space lets a new value stay in its page.
CREATE TABLE journal_index_entries (
	cluster   text COLLATE "C" NOT NULL,
	type      text COLLATE "C" NOT NULL,
	entity    text COLLATE "C" NOT NULL,
	name      text COLLATE "C" NOT NULL,
	key       bytea NOT NULL,
	is_unique boolean NOT NULL,
	value     bytea NOT NULL,
	PRIMARY KEY (entity, name, type, cluster, key)
) WITH (fillfactor = 90, autovacuum_vacuum_scale_factor = 0.02);

-- The condition is always true. It keeps a plan that was made for an empty table from using this index to find an entity.
CREATE INDEX journal_index_entries_order ON journal_index_entries (name, type, cluster, key, entity) WHERE length(key) > 0;
CREATE UNIQUE INDEX journal_index_entries_unique ON journal_index_entries (key, name, type, cluster) WHERE is_unique;
