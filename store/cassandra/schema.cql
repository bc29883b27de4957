CREATE TABLE IF NOT EXISTS troupe_records (
    kind text, cluster text, type text, id text,
    version bigint STATIC, header text STATIC,
    part text, key text, seq bigint,
    name text, data blob, checksum bigint,
    PRIMARY KEY ((kind, cluster, type, id), part, key, seq)
);

CREATE TABLE IF NOT EXISTS troupe_archive (
    cluster text, type text, id text, part text, bucket bigint,
    key text, seq bigint,
    name text, data blob, checksum bigint,
    PRIMARY KEY ((cluster, type, id, part, bucket), key, seq)
);

-- Results only expire, so no replica can miss a deletion. A grace period within their shortest
-- lifetime keeps them from becoming tombstones.
CREATE TABLE IF NOT EXISTS troupe_results (
    cluster text, type text, id text, part text, bucket bigint,
    key text, seq bigint,
    name text, data blob, checksum bigint,
    PRIMARY KEY ((cluster, type, id, part, bucket), key, seq)
) WITH gc_grace_seconds = 3600;
