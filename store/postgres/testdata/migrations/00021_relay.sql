-- +goose Up

-- Chunks of the links between nodes that cannot connect to each other. The table is empty unless a cluster
-- uses that mode. A crash or a failover empties it, which only breaks the links.
CREATE UNLOGGED TABLE relay_chunks (
	mailbox text COLLATE "C" NOT NULL,
	added bigint NOT NULL, -- in microseconds, by the server's clock
	data bytea NOT NULL
) WITH (toast_tuple_target = 8160);

-- Chunks are encrypted, so an attempt to compress them would be wasted.
ALTER TABLE relay_chunks ALTER data SET STORAGE EXTERNAL;

CREATE INDEX relay_chunks_by_mailbox ON relay_chunks (mailbox, added);
CREATE INDEX relay_chunks_by_age ON relay_chunks ((added / 1000000));

-- These are functions so that their plans are cached. The table's statistics call it empty however many dead
-- rows it has, so the planner must not choose by them.

-- relay_read returns the next chunks of a mailbox. If the clock is behind the cursor, because it was set back or
-- is that of another server, it returns one row with the time 0 instead.
-- +goose StatementBegin
CREATE FUNCTION relay_read(own text, after bigint, most integer) RETURNS TABLE (added bigint, data bytea)
LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	IF date_part('epoch', clock_timestamp()) * 1000000 < after THEN
		RETURN QUERY SELECT 0::bigint, NULL::bytea;
	ELSE
		RETURN QUERY SELECT c.added, c.data FROM relay_chunks c WHERE c.mailbox = own AND c.added > after ORDER BY c.added LIMIT most;
	END IF;
END
$$;
-- +goose StatementEnd

-- relay_write deletes the caller's confirmed chunks, and adds one chunk to each given mailbox. It locks a mailbox
-- from before it reads the clock until the commit. Chunks therefore become visible in the order of their times,
-- and none appears behind a cursor. The keys of the locks must be in ascending order.
-- +goose StatementBegin
CREATE FUNCTION relay_write(own text, after bigint, through bigint, keys bigint[], mailboxes text[], chunks bytea[]) RETURNS void
LANGUAGE plpgsql SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
	IF after < through THEN
		DELETE FROM relay_chunks WHERE mailbox = own AND added > after AND added <= through;
	END IF;
	FOR i IN 1 .. cardinality(keys) LOOP
		PERFORM pg_advisory_xact_lock(keys[i]);
		INSERT INTO relay_chunks VALUES (mailboxes[i], date_part('epoch', clock_timestamp()) * 1000000, chunks[i]);
	END LOOP;
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION relay_read, relay_write;
DROP TABLE relay_chunks;
