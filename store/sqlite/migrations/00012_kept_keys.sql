-- +goose Up

-- A result outlives its TTL while a message or a dead letter of its entity has its idempotency key. The trigger stores
-- such a result again with a later expiry. So the cleanup of every release follows the rule, and does not meet the same
-- rows in each pass. The delay is a fiftieth of the message's age, between a minute and a day.
--
-- A result has the key in one of the forms that store.History.KeepsKeys describes. Keys are compared by their stems,
-- which have no quotes and backslashes. If the result's form ends in a hash or has an escaped character, only the part
-- before that is compared. Both can keep too much, but never too little.

CREATE INDEX inbox_messages_key ON inbox_messages (entity, type, cluster, hex(replace(replace(key, '"', ''), '\', ''))) WHERE key <> x'';
CREATE INDEX inbox_dead_letters_key ON inbox_dead_letters (entity, type, cluster, hex(replace(replace(key, '"', ''), '\', ''))) WHERE key <> x'';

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

-- +goose Down

DROP TRIGGER journal_keep_keys;
DROP INDEX inbox_dead_letters_key;
DROP INDEX inbox_messages_key;
