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

-- +goose Down

DROP TABLE relay_chunks;
