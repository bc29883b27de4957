-- At moderate rates a request has few rows, so parsing, planning and starting its statements cost more than those rows do.
-- A session keeps the plans of these functions.

-- journal_read_feed returns the events after each position in turn, until it has most events or room bytes. r_place counts
-- the positions from 1. r_time is the time of the event, and r_previous that of the event at the given position, or NULL if
-- that is not stored. Both are in Unix microseconds.
CREATE FUNCTION journal_read_feed(_cluster text, _type text, names text[], positions bigint[], most bigint, room bigint)
RETURNS TABLE (r_place bigint, r_seq bigint, r_checksum bigint, r_name text, r_data bytea, r_entity text, r_position bigint, r_time bigint, r_previous bigint)
LANGUAGE plpgsql AS $$
DECLARE
	-- An incremental sort stops at the limit, whereas a full one reads every shard.
	setting text := journal_plan_read() || set_config('enable_sort', 'off', true);
BEGIN
	RETURN QUERY SELECT i, seq, checksum, name, data, entity, position,
		(date_part('epoch', written) * 1000000)::bigint, (date_part('epoch', previous) * 1000000)::bigint
	FROM (
		SELECT q.i, s.previous, e.*, sum(octet_length(data)) OVER (ORDER BY q.i, e.position ROWS UNBOUNDED PRECEDING) AS total
		FROM unnest(names, positions) WITH ORDINALITY q(shard, after, i), LATERAL (
			SELECT id, coalesce(
				(SELECT written FROM journal_events WHERE shard = s.id AND position = q.after LIMIT 1),
				(SELECT written FROM journal_retained WHERE shard = s.id AND position = q.after)) AS previous
			FROM shards s WHERE cluster = _cluster AND type = _type AND shard = q.shard LIMIT 1
		) s, LATERAL (
			(SELECT seq, checksum, name, data, entity, position, written FROM journal_events WHERE shard = s.id AND position > q.after ORDER BY position LIMIT most)
			UNION ALL
			(SELECT seq, checksum, name, data, entity, position, written FROM journal_retained WHERE shard = s.id AND position > q.after ORDER BY position LIMIT most)
		) e ORDER BY q.i, e.position LIMIT most
	) e WHERE total - octet_length(data) < room ORDER BY i, position;
END
$$;

-- journal_save_offsets stores a worker's checkpoint. It changes nothing and returns false if the generation or the worker's
-- tenure is not the latest, or if the journal no longer has an event that the worker has handled. times has the times of
-- those events in Unix microseconds, or 0 where none is to be checked.
CREATE FUNCTION journal_save_offsets(
	_cluster text, _name text, _generation bigint, worker_cluster text, worker_type text, worker text, _term bigint, _n bigint,
	names text[], positions bigint[], failures text[], times bigint[]
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	setting text := journal_plan();
	saved boolean;
BEGIN
	WITH o AS (
		SELECT s.id, o.position, o.failure, o.handled = 0 OR coalesce(
			o.handled = (date_part('epoch', coalesce(
				(SELECT written FROM journal_events WHERE shard = s.id AND position = o.position LIMIT 1),
				(SELECT written FROM journal_retained WHERE shard = s.id AND position = o.position))) * 1000000)::bigint,
			o.position <= s.position_floor OR (SELECT true FROM journal_events WHERE shard = s.id AND position > o.position LIMIT 1),
			false) AS kept
		FROM unnest(names, positions, failures, times) o(shard, position, failure, handled) LEFT JOIN LATERAL (
			SELECT id, position_floor FROM shards
			WHERE cluster = _cluster AND type = (SELECT type FROM projections WHERE cluster = _cluster AND name = _name) AND shard = o.shard LIMIT 1
		) s ON true
	), p AS (
		UPDATE projections SET resetting = false WHERE cluster = _cluster AND name = _name AND generation = _generation
			AND EXISTS (SELECT FROM shards WHERE cluster = worker_cluster AND type = worker_type AND shard = worker AND term = _term AND n = _n FOR SHARE)
			AND NOT EXISTS (SELECT FROM o WHERE NOT kept)
		RETURNING id
	), offsets AS (
		INSERT INTO projection_offsets SELECT p.id, o.id, o.position, o.failure FROM p, o WHERE o.id IS NOT NULL
		ON CONFLICT (projection, shard) DO UPDATE SET position = excluded.position, failure = excluded.failure
	) SELECT true INTO saved FROM p;
	RETURN FOUND;
END
$$;
