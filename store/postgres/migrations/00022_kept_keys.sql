-- A result outlives its TTL while a message or a dead letter of its entity has its idempotency key. The trigger stores
-- such a result again with a later expiry. So the cleanup of every release follows the rule, and does not meet the same
-- rows in each pass. The delay is a fiftieth of the message's age, between a minute and a day.
--
-- A result has the key in one of the forms that store.History.KeepsKeys describes. Keys are compared by their stems,
-- which have no quotes and backslashes. If the result's form ends in a hash or has an escaped character, only the part
-- before that is compared. Both can keep too much, but never too little.

SET LOCAL lock_timeout = '2s';

-- +troupe Index inbox_messages_key ON inbox_messages (entity, (left(translate(encode(key, 'escape'), E'"\\', ''), 400) COLLATE "C"), type, cluster) WHERE key <> ''
-- +troupe Index inbox_dead_letters_key ON inbox_dead_letters (entity, (left(translate(encode(key, 'escape'), E'"\\', ''), 400) COLLATE "C"), type, cluster) WHERE key <> ''

-- A store that was never used gets them now, because a concurrent build waits for every older
-- transaction of the database.
DO $$
BEGIN
	IF pg_relation_size('shards') + pg_relation_size('inbox_messages') + pg_relation_size('inbox_dead_letters') = 0 THEN
		CREATE INDEX inbox_messages_key ON inbox_messages (entity, (left(translate(encode(key, 'escape'), E'"\\', ''), 400) COLLATE "C"), type, cluster) WHERE key <> '';
		CREATE INDEX inbox_dead_letters_key ON inbox_dead_letters (entity, (left(translate(encode(key, 'escape'), E'"\\', ''), 400) COLLATE "C"), type, cluster) WHERE key <> '';
	END IF;
END
$$;

CREATE FUNCTION journal_keep_keys() RETURNS trigger LANGUAGE plpgsql
SET search_path = pg_catalog SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	SELECT cluster, type, entity, key, clock() + least(greatest((date_part('epoch', clock()) - sent / 1000000) / 50, 60), 86400) * interval '1 s', data
	FROM deleted r,
	LATERAL (SELECT CASE
		WHEN substr(key, 5, 1) = '"' AND key ~ E'\\\\[a-zU]' THEN left(split_part(key, E'\\', 1), 100)
		WHEN octet_length(key) >= 516 THEN left(key, -69) ELSE key END OFFSET 0) k(known),
	LATERAL (
		SELECT sent FROM (SELECT substr(known, 5) UNION ALL SELECT substr(known, strpos(known, '/') + 1) WHERE known LIKE '%run %/%') f(form),
		LATERAL (SELECT left(translate(encode(convert_to(form, 'UTF8'), 'escape'), E'"\\', ''), 400) COLLATE "C" OFFSET 0) l(low),
		LATERAL (SELECT CASE WHEN known = r.key THEN low ELSE rpad(low, 400, chr(127)) END) h(high),
		LATERAL (
			(SELECT sent FROM inbox_messages m WHERE m.key <> '' AND m.entity = r.entity AND m.type = r.type AND m.cluster = r.cluster
				AND left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" BETWEEN low AND high
				ORDER BY left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" LIMIT 1)
			UNION ALL
			(SELECT sent FROM inbox_dead_letters m WHERE m.key <> '' AND m.entity = r.entity AND m.type = r.type AND m.cluster = r.cluster
				AND left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" BETWEEN low AND high
				ORDER BY left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" LIMIT 1)) m
		LIMIT 1) m
	WHERE left(key, 4) IN ('key:', 'fpr:')
	ON CONFLICT DO NOTHING;
	RETURN NULL;
END
$$;

CREATE TRIGGER journal_keep_keys AFTER DELETE ON journal_results REFERENCING OLD TABLE AS deleted
FOR EACH STATEMENT EXECUTE FUNCTION journal_keep_keys();
