-- +goose Up

-- A result that is kept for a message must not make later uses of its key duplicates. The column kept_s has the seconds
-- by which journal_keep_keys has postponed it, so that its original expiry stays known. A result whose key begins with
-- 'renew:' replaces the one with the rest of that key, whichever function or release commits it.
--
-- journal_keep_keys also compares keys as bytes. The store writes UTF-8 without conversion in every encoding.

SET LOCAL lock_timeout = '2s';

ALTER TABLE journal_results ADD COLUMN kept_s integer NOT NULL DEFAULT 0;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_keep_keys() RETURNS trigger LANGUAGE plpgsql
SET search_path = pg_catalog SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_results (cluster, type, entity, key, expires, data, kept_s)
	SELECT cluster, type, entity, key, expires + delay * interval '1 s', data, kept_s + delay
	FROM deleted r,
	LATERAL (SELECT CASE
		WHEN substr(key, 5, 1) = '"' AND key ~ E'\\\\[a-zU]' THEN left(split_part(key, E'\\', 1), 100)
		WHEN octet_length(key) >= 516 THEN left(key, -69) ELSE key END OFFSET 0) k(known),
	LATERAL (
		SELECT sent FROM (SELECT substr(known, 5) UNION ALL SELECT substr(known, strpos(known, '/') + 1) WHERE known LIKE '%run %/%') f(form),
		LATERAL (SELECT left(translate(encode(convert_to(form, getdatabaseencoding()), 'escape'), E'"\\', ''), 400) COLLATE "C" OFFSET 0) l(low),
		LATERAL (SELECT CASE WHEN known = r.key THEN low ELSE rpad(low, 400, chr(127)) END) h(high),
		LATERAL (
			(SELECT sent FROM inbox_messages m WHERE m.key <> '' AND m.entity = r.entity AND m.type = r.type AND m.cluster = r.cluster
				AND left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" BETWEEN low AND high
				ORDER BY left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" LIMIT 1)
			UNION ALL
			(SELECT sent FROM inbox_dead_letters m WHERE m.key <> '' AND m.entity = r.entity AND m.type = r.type AND m.cluster = r.cluster
				AND left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" BETWEEN low AND high
				ORDER BY left(translate(encode(m.key, 'escape'), E'"\\', ''), 400) COLLATE "C" LIMIT 1)) m
		LIMIT 1) m,
	LATERAL (SELECT (date_part('epoch', clock() - expires) + least(greatest((date_part('epoch', clock()) - sent / 1000000) / 50, 60), 86400))::integer OFFSET 0) d(delay)
	WHERE left(key, 4) IN ('key:', 'fpr:')
	ON CONFLICT DO NOTHING;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE FUNCTION journal_renew_key() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
	PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true); -- until the function returns
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	VALUES (NEW.cluster, NEW.type, NEW.entity, substr(NEW.key, 7), NEW.expires, NEW.data)
	ON CONFLICT (entity, type, cluster, key) DO UPDATE SET expires = excluded.expires, data = excluded.data, kept_s = 0;
	RETURN NULL;
END
$$;
-- +goose StatementEnd

CREATE TRIGGER journal_renew_key BEFORE INSERT ON journal_results
FOR EACH ROW WHEN (NEW.key LIKE 'renew:%') EXECUTE FUNCTION journal_renew_key();

-- +goose Down

DROP FUNCTION journal_renew_key CASCADE;

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION journal_keep_keys() RETURNS trigger LANGUAGE plpgsql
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
-- +goose StatementEnd

ALTER TABLE journal_results DROP COLUMN kept_s;
