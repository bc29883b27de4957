-- +goose Up

-- Is journal_begin, journal_add_events, journal_add_results and journal_end in one, for a commit that
-- needs nothing else. Parsing and planning those four calls is a fifth of a small commit's work. It
-- makes only those settings of journal_plan that matter to its own statements.
-- +goose StatementBegin
CREATE FUNCTION journal_append(
	_writer text, _previous bigint, _batch bigint, _fence bigint, bound bigint[], _cluster text, _type text,
	e_payload bytea, e_entity text[], e_seq bigint[], e_name text[], e_sum bigint[], e_at int[], e_len int[],
	e_shard bigint[], e_position bigint[],
	r_payload bytea, r_entity text[], r_key text[], r_ttl bigint[], r_at int[], r_len int[]
) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	setting text := set_config('plan_cache_mode', 'force_generic_plan', true)
		|| set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true);
	_now timestamptz := clock();
	refused text;
BEGIN
	IF current_setting('synchronous_commit') <> 'on' THEN
		setting := journal_plan();
	END IF;
	UPDATE journal_batches SET batch = _batch, written = now() WHERE writer = _writer AND batch = _previous
		AND EXISTS (SELECT FROM journal_fences WHERE writer = _writer AND fence = _fence);
	IF NOT FOUND THEN
		refused := journal_begin(_writer, _previous, _batch, _fence, bound, NULL);
		IF refused IS NOT NULL THEN
			RETURN refused;
		END IF;
	END IF;

	INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
	SELECT _cluster, _type, entity, seq, shard, position, sum, name, substr(e_payload, at, len)
	FROM (SELECT unnest(e_entity), unnest(e_seq), unnest(e_name), unnest(e_sum), unnest(e_at), unnest(e_len),
		unnest(e_shard), unnest(e_position)) e(entity, seq, name, sum, at, len, shard, position);
	IF r_key IS NOT NULL THEN
		INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT _cluster, _type, entity, key, _now + ttl * interval '1 millisecond', substr(r_payload, at, len)
		FROM (SELECT unnest(r_entity), unnest(r_key), unnest(r_ttl), unnest(r_at), unnest(r_len)) r(entity, key, ttl, at, len);
	END IF;

	PERFORM FROM journal_fences WHERE writer = _writer AND fence = _fence FOR SHARE;
	IF FOUND THEN
		RETURN 'done;fence ' || _fence::text;
	END IF;
	RETURN 'done;' || journal_end(_writer, _fence, bound);
END
$$;
-- +goose StatementEnd

-- +goose Down

DROP FUNCTION journal_append;
