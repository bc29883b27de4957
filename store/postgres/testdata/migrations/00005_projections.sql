-- +goose Up

CREATE TABLE projections (
	id         bigint           NOT NULL PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
	cluster    text             NOT NULL,
	name       text COLLATE "C" NOT NULL,
	type       text             NOT NULL,
	workers    bigint           NOT NULL,
	mode       text             NOT NULL DEFAULT 'running',
	generation bigint           NOT NULL DEFAULT 1,
	resetting  boolean          NOT NULL DEFAULT false,
	UNIQUE (cluster, name)
);

CREATE TABLE projection_offsets (
	projection bigint NOT NULL, -- projections.id
	shard      bigint NOT NULL, -- shards.id
	position   bigint NOT NULL,
	failure    text   NOT NULL,
	PRIMARY KEY (projection, shard)
) WITH (fillfactor = 40);

-- Events that were deleted from the journal before every projection had read them.
CREATE TABLE journal_retained (
	shard    bigint           NOT NULL,
	position bigint           NOT NULL,
	entity   text COLLATE "C" NOT NULL,
	seq      bigint           NOT NULL,
	written  timestamptz      NOT NULL,
	checksum bigint           NOT NULL,
	name     text             NOT NULL,
	data     bytea            NOT NULL,
	PRIMARY KEY (shard, position)
);

-- +goose StatementBegin
CREATE FUNCTION journal_retain() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_retained
	SELECT shard, position, entity, seq, written, checksum, name, data FROM deleted e
	WHERE EXISTS (
		SELECT FROM projections p WHERE p.cluster = e.cluster AND p.type = e.type AND p.mode <> 'retired'
		AND e.position > coalesce((SELECT position FROM projection_offsets WHERE projection = p.id AND shard = e.shard), 0))
	ON CONFLICT DO NOTHING;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- Commits queue behind CREATE TRIGGER, so give up if another transaction holds the table.
SET LOCAL lock_timeout = '2s';
CREATE TRIGGER journal_retain AFTER DELETE ON journal_events REFERENCING OLD TABLE AS deleted
FOR EACH STATEMENT EXECUTE FUNCTION journal_retain();

-- +goose Down

DROP FUNCTION journal_retain CASCADE;
DROP TABLE journal_retained, projection_offsets, projections;
