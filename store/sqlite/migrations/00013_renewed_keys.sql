-- +goose Up

-- A result that is kept for a message must not make later uses of its key duplicates. The column kept_s has the seconds
-- by which journal_keep_keys has postponed it, so that its original expiry stays known. A result whose key begins with
-- 'renew:' replaces the one with the rest of that key, whichever release commits it.

ALTER TABLE journal_results ADD COLUMN kept_s INTEGER NOT NULL DEFAULT 0;

-- +goose StatementBegin
CREATE TRIGGER journal_renew_key BEFORE INSERT ON journal_results WHEN new.key GLOB 'renew:*' BEGIN
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	VALUES (new.cluster, new.type, new.entity, substr(new.key, 7), new.expires, new.data)
	ON CONFLICT DO UPDATE SET expires = excluded.expires, data = excluded.data, kept_s = 0;
	SELECT RAISE(IGNORE);
END;
-- +goose StatementEnd

-- A message's key is UTF-8 bytes, and a result's key is text in the file's encoding. In a UTF-16 file the indexes cannot
-- match the two. There the trigger decodes the keys of the entity's messages, by reading them as strings of JSONB, and
-- compares up to 100 characters. To bound that work, an entity with more than 100 such messages keeps all its keys.

DROP TRIGGER journal_keep_keys;

-- +goose StatementBegin
CREATE TRIGGER journal_keep_keys AFTER DELETE ON journal_results WHEN substr(old.key, 1, 4) IN ('key:', 'fpr:') BEGIN
	INSERT INTO journal_results (cluster, type, entity, key, expires, data, kept_s)
	SELECT old.cluster, old.type, old.entity, old.key, old.expires + delay * 1000000, old.data, old.kept_s + delay
	FROM (SELECT unixepoch() - old.expires / 1000000 + min(max((unixepoch() - sent / 1000000) / 50, 60), 86400) AS delay
		FROM (SELECT CASE WHEN utf8 THEN coalesce(
			(SELECT sent FROM inbox_messages INDEXED BY inbox_messages_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
				AND hex(replace(replace(key, '"', ''), '\', '')) BETWEEN hex(stem) AND hex(stem) || rest),
			(SELECT sent FROM inbox_dead_letters INDEXED BY inbox_dead_letters_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
				AND hex(replace(replace(key, '"', ''), '\', '')) BETWEEN hex(stem) AND hex(stem) || rest))
			ELSE (SELECT iif(count(*) > 100 OR max(hex(replace(replace(decoded, '"', ''), '\', '')) BETWEEN hex(stem) AND hex(stem) || rest), max(sent), NULL)
				FROM (SELECT sent, unhex(printf('DA%04X', length(key)) || hex(key)) ->> '$' AS decoded FROM (
					SELECT sent, key FROM inbox_messages INDEXED BY inbox_messages_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
					UNION ALL
					SELECT sent, key FROM inbox_dead_letters INDEXED BY inbox_dead_letters_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
					LIMIT 101))) END AS sent
			FROM (
				SELECT utf8, replace(replace(substr(known, iif(scoped, instr(known, '/') + 1, 5)), '"', ''), '\', '') AS stem, iif(known = old.key, '', 'G') AS rest
				FROM (SELECT utf8, CASE
					WHEN old.key GLOB '????"*\[a-zU]*' THEN substr(old.key, 1, min(instr(old.key, '\') - 1, 100))
					WHEN NOT utf8 THEN substr(old.key, 1, 100)
					WHEN length(CAST(old.key AS BLOB)) >= 516 THEN substr(old.key, 1, length(old.key) - 69) ELSE old.key END AS known
					FROM (SELECT CAST('a' AS BLOB) = x'61' AS utf8)),
					(SELECT false AS scoped UNION ALL SELECT true)
				WHERE NOT scoped OR known GLOB '*run */*'))
		WHERE sent IS NOT NULL LIMIT 1);
END;
-- +goose StatementEnd

-- +goose Down

DROP TRIGGER journal_renew_key;
DROP TRIGGER journal_keep_keys;
ALTER TABLE journal_results DROP COLUMN kept_s;

-- +goose StatementBegin
CREATE TRIGGER journal_keep_keys AFTER DELETE ON journal_results WHEN substr(old.key, 1, 4) IN ('key:', 'fpr:') BEGIN
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
	SELECT old.cluster, old.type, old.entity, old.key, (unixepoch() + min(max((unixepoch() - sent / 1000000) / 50, 60), 86400)) * 1000000, old.data
	FROM (SELECT coalesce(
		(SELECT sent FROM inbox_messages INDEXED BY inbox_messages_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
			AND hex(replace(replace(key, '"', ''), '\', '')) BETWEEN low AND low || rest),
		(SELECT sent FROM inbox_dead_letters INDEXED BY inbox_dead_letters_key WHERE key <> x'' AND (entity, type, cluster) = (old.entity, old.type, old.cluster)
			AND hex(replace(replace(key, '"', ''), '\', '')) BETWEEN low AND low || rest)) AS sent
		FROM (
			SELECT hex(replace(replace(substr(known, iif(scoped, instr(known, '/') + 1, 5)), '"', ''), '\', '')) AS low, iif(known = old.key, '', 'G') AS rest
			FROM (SELECT CASE
				WHEN old.key GLOB '????"*\[a-zU]*' THEN substr(old.key, 1, min(instr(old.key, '\') - 1, 100))
				WHEN length(CAST(old.key AS BLOB)) >= 516 THEN substr(old.key, 1, length(old.key) - 69) ELSE old.key END AS known),
				(SELECT false AS scoped UNION ALL SELECT true)
			WHERE NOT scoped OR known GLOB '*run */*'))
	WHERE sent IS NOT NULL LIMIT 1;
END;
-- +goose StatementEnd
