-- A shard is bound to one writer, which numbers its events without touching the shard's row. A
-- change of the shard's epoch or writer waits for that writer's commit and raises its fence.

-- Running nodes queue behind ALTER TABLE, so give up if a backup or a long query holds the table.
SET LOCAL lock_timeout = '2s';
ALTER TABLE shards ADD COLUMN writer text COLLATE "C";
ALTER TABLE shards RENAME position TO position_floor; -- the last position, unless an event has a higher one

CREATE TABLE journal_fences (
	writer text COLLATE "C" NOT NULL PRIMARY KEY,
	fence  bigint           NOT NULL -- rises when the writer loses a shard
);

-- One row for each writer. Its key changes with each commit, so a commit never reads the dead
-- versions that an old snapshot keeps.
CREATE TABLE journal_batches (
	writer  text COLLATE "C" NOT NULL,
	batch   bigint           NOT NULL, -- the last one committed
	written timestamptz      NOT NULL,
	PRIMARY KEY (writer, batch)
) WITH (vacuum_truncate = false);

-- Returns a shard's last position. PostgreSQL also reads s.position as position(s).
CREATE FUNCTION "position"(s shards) RETURNS bigint LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
	RETURN coalesce((SELECT position FROM journal_events WHERE shard = s.id AND position > s.position_floor
		ORDER BY position DESC LIMIT 1), s.position_floor);
END
$$;

CREATE FUNCTION journal_unbind() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	UPDATE journal_fences SET fence = fence + 1 WHERE writer = OLD.writer;
	IF TG_OP = 'DELETE' THEN
		RETURN OLD;
	END IF;
	NEW.writer := nullif(NEW.writer, OLD.writer);
	RETURN NEW;
END
$$;

CREATE TRIGGER journal_unbind BEFORE UPDATE ON shards FOR EACH ROW
WHEN (OLD.writer IS NOT NULL AND (OLD.term, OLD.n, OLD.writer) IS DISTINCT FROM (NEW.term, NEW.n, NEW.writer))
EXECUTE FUNCTION journal_unbind();
CREATE TRIGGER journal_unbind_deleted BEFORE DELETE ON shards FOR EACH ROW EXECUTE FUNCTION journal_unbind();

-- As in version 5, and the position of a shard's newest event outlives that event.
CREATE OR REPLACE FUNCTION journal_retain() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
DECLARE
	gone record;
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_retained
	SELECT shard, position, entity, seq, written, checksum, name, data FROM deleted e
	WHERE EXISTS (
		SELECT FROM projections p WHERE p.cluster = e.cluster AND p.type = e.type AND p.mode <> 'retired'
		AND e.position > coalesce((SELECT position FROM projection_offsets WHERE projection = p.id AND shard = e.shard), 0))
	ON CONFLICT DO NOTHING;
	FOR gone IN SELECT shard, max(position) AS position FROM deleted GROUP BY shard LOOP
		UPDATE shards s SET position_floor = gone.position WHERE id = gone.shard AND s.position < gone.position;
	END LOOP;
	RETURN NULL;
END
$$;
