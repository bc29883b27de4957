-- Only releases before 0.9.0 use these functions and types. The schema may be shared with an application, so a function is
-- named with its signature, and a type is dropped only if one of the functions shows that it is ours.
DO $$
DECLARE
	unused text := (
		SELECT string_agg(DISTINCT t.oid::regtype::text, ', ') FROM pg_proc p, pg_type t
		WHERE p.pronamespace = t.typnamespace AND t.typnamespace = quote_ident(current_schema())::regnamespace AND (
			p.proname = 'journal_apply' AND p.proargtypes[0] = 'journal_batch'::regtype AND t.typname IN (
				'journal_cancel', 'journal_entries', 'journal_event', 'journal_head', 'journal_index_key', 'journal_index_value',
				'journal_mail', 'journal_pruning', 'journal_result', 'journal_snapshot', 'journal_tenure')
			OR p.proname = 'journal_mark_after' AND p.proargtypes[0] = 'journal_batch'::regtype AND t.typname IN (
				'journal_marker', 'journal_step', 'journal_step_kind', 'journal_typed_head', 'journal_typed_state')));
BEGIN
	DROP FUNCTION IF EXISTS
		journal_apply(journal_batch, bigint[], bytea, journal_event[], journal_result[], journal_tenure[], journal_head[], journal_snapshot[], journal_snapshot[], journal_pruning[], journal_mail, journal_entries),
		journal_apply_entries(journal_batch, bytea, journal_entries),
		journal_apply_events(journal_batch, bigint[], bytea, journal_event[], journal_result[]),
		journal_apply_or_wait(journal_batch, bigint[], bytea, journal_event[], journal_result[], journal_tenure[], journal_head[], journal_snapshot[], journal_snapshot[], journal_pruning[], journal_mail, journal_entries),
		journal_apply_states(text, text, bigint, bigint, bytea, journal_step[], journal_typed_tenure[], journal_typed_result[], journal_typed_state[], journal_typed_state[], journal_typed_head[], journal_promise[], journal_marker[]),
		journal_bind_shards(journal_batch, journal_tenure[], journal_head[]),
		journal_check_reads(text, text[], text[], text[], text[], text[], boolean[], int[], text[]),
		journal_compare(journal_batch, journal_tenure[], journal_head[]), journal_find_reminders(journal_batch, journal_cancel[]),
		journal_insert_unique(journal_batch, bytea, journal_index_key[]),
		journal_load(text, text, text[], bigint[], int[], boolean[], text[], bigint), journal_lock_shards(journal_batch, journal_tenure[]),
		journal_mark(text, bytea, journal_marker[]), journal_mark_after(journal_batch, bytea, journal_marker[]),
		journal_read_key(text, text, text, text), journal_read_results(text, text[], text[], text[]),
		journal_recall_after(journal_batch, journal_message_id[]);
	IF unused IS NOT NULL THEN
		EXECUTE 'DROP TYPE ' || unused;
	END IF;
END
$$;
