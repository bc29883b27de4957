-- Returns NULL if all that the transactions of a request depend on still holds. The caller has locks 1 and 2.
--
-- A revocation without a key stands for driver.Write.EmptyInbox. An argument of its own would change the type of
-- journal_apply_all's last argument, which release 0.13.0 sends after a rollback.
CREATE OR REPLACE FUNCTION journal_check_transactions(
	_cluster text, payload bytea, reads journal_index_range[], promises journal_promise[], markers journal_typed_key[], revocations journal_typed_key[]
) RETURNS journal_finding[] LANGUAGE plpgsql AS $$
DECLARE
	refusals journal_finding[];
	invalid int[];
BEGIN
	IF reads IS NOT NULL THEN
		SELECT array_agg(journal_found('changed', q.i)) INTO refusals FROM unnest(reads) q WHERE decode(coalesce(q.digest, ''), 'hex') <> (
			SELECT sha256(coalesce(string_agg(
				int4send(length(r_key)) || r_key || int4send(length(textsend(r_entity))) || textsend(r_entity) || int4send(length(r_value)) || r_value, ''), ''))
			FROM journal_read_index(_cluster, q.type, q.name,
				substr(payload, q.low_at, q.low_len), substr(payload, q.high_at, q.high_len), coalesce(q.after, ''), q.backward, q.size));
	END IF;
	IF promises IS NOT NULL THEN
		invalid := journal_check_promises(_cluster, promises);
	END IF;
	IF invalid IS NOT NULL OR markers IS NOT NULL OR revocations IS NOT NULL THEN
		refusals := refusals || array_agg(journal_found(kind, i)) FROM (
			SELECT 'aborted', i FROM unnest(invalid) i WHERE i >= 0
			UNION ALL
			SELECT 'aborted', i FROM unnest(revocations) k
			WHERE CASE WHEN k.key IS NULL
				THEN (SELECT true FROM inbox_messages WHERE entity = k.owner AND type = k.type AND cluster = _cluster AND due = 0 LIMIT 1)
				ELSE (SELECT true FROM journal_results WHERE entity = k.owner AND type = k.type AND cluster = _cluster AND key = k.key) IS NULL END
			UNION ALL
			SELECT 'aborted', i FROM unnest(markers) k
			WHERE (SELECT true FROM journal_results WHERE entity = k.owner AND type = k.type AND cluster = _cluster AND key = k.key)
		) f(kind, i);
	END IF;
	RETURN refusals;
END
$$;
