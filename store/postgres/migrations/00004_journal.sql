-- Running nodes queue behind ALTER TABLE, so give up if a backup or a long query holds the table.
SET LOCAL lock_timeout = '2s';
ALTER TABLE shards ADD COLUMN position bigint NOT NULL DEFAULT 0, -- of the shard's last event
	SET (fillfactor = 40);

CREATE TABLE journal_events (
	cluster  text COLLATE "C" NOT NULL,
	type     text COLLATE "C" NOT NULL,
	entity   text COLLATE "C" NOT NULL,
	seq      bigint           NOT NULL,
	shard    bigint           NOT NULL, -- shards.id
	position bigint           NOT NULL,
	written  timestamptz      NOT NULL DEFAULT now(),
	checksum bigint           NOT NULL,
	name     text             NOT NULL,
	data     bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster, seq)
);
CREATE INDEX journal_events_position ON journal_events (shard, position);

CREATE TABLE journal_snapshots (
	cluster  text COLLATE "C" NOT NULL,
	type     text COLLATE "C" NOT NULL,
	entity   text COLLATE "C" NOT NULL,
	seq      bigint           NOT NULL,
	origin   bigint           NOT NULL, -- seq of the entity's last deletion
	checksum bigint           NOT NULL,
	name     text             NOT NULL,
	data     bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster)
) WITH (fillfactor = 70);

CREATE TABLE journal_results (
	cluster text COLLATE "C" NOT NULL,
	type    text COLLATE "C" NOT NULL,
	entity  text COLLATE "C" NOT NULL,
	key     text COLLATE "C" NOT NULL,
	expires timestamptz      NOT NULL,
	data    bytea            NOT NULL,
	PRIMARY KEY (entity, type, cluster, key)
);
CREATE INDEX journal_results_expires ON journal_results (expires);

CREATE TABLE journal_writers (
	writer  text COLLATE "C" NOT NULL PRIMARY KEY,
	batch   bigint           NOT NULL, -- the last one committed
	written timestamptz      NOT NULL
);
