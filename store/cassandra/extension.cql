ALTER TABLE troupe_records ADD IF NOT EXISTS (mail text STATIC, tail bigint STATIC, inbox text STATIC);

-- A deleted hint that returns is only a false one, so the two tables of hints keep no tombstones.
-- Regular flushes let compaction remove them.
CREATE TABLE IF NOT EXISTS troupe_ready (
    cluster text, class text, lane int,
    due bigint, id bigint, entity text, nonce bigint, value text,
    PRIMARY KEY ((cluster, class, lane), due, id, entity, nonce)
) WITH gc_grace_seconds = 0 AND read_repair = 'NONE' AND memtable_flush_period_in_ms = 5000
    AND compaction = {'class': 'LeveledCompactionStrategy'};

CREATE TABLE IF NOT EXISTS troupe_index (
    cluster text, class text, lane int,
    due bigint, id bigint, entity text, nonce bigint, value text,
    PRIMARY KEY ((cluster, class, lane), due, id, entity, nonce)
) WITH gc_grace_seconds = 0 AND read_repair = 'NONE' AND memtable_flush_period_in_ms = 60000
    AND compaction = {'class': 'LeveledCompactionStrategy'};

CREATE TABLE IF NOT EXISTS troupe_lanes (
    cluster text, class text, lane int, closed boolean,
    PRIMARY KEY ((cluster, class), lane)
);

CREATE TABLE IF NOT EXISTS troupe_receipts (receipt text PRIMARY KEY);

CREATE TABLE IF NOT EXISTS troupe_feed (
    cluster text, type text, shard text, bucket bigint, position bigint, event text,
    PRIMARY KEY ((cluster, type, shard, bucket), position)
);

CREATE TABLE IF NOT EXISTS troupe_positions (
    cluster text, type text, id text, bucket bigint, seq bigint, position bigint,
    PRIMARY KEY ((cluster, type, id, bucket), seq)
);

-- This table comes last: once it exists, the schema is complete.
CREATE TABLE IF NOT EXISTS troupe_heads (
    cluster text, type text, slot int, shard text, head bigint,
    PRIMARY KEY ((cluster, type, slot), shard)
);
