//go:build full || acceptance

package swarm

// A mutant puts a fault back into the library. In its new text, $0 is the old text, and ON says whether the fault is selected.
// symptom matches the kinds of problem that it can cause.
type mutant struct{ name, symptom, file, old, new string }

// lifetimeMutants are faults that the library has had.
var lifetimeMutants = []mutant{
	{"stalled-shard", "stuck|why", "shard/slot_table.go", "if !t.r.control.Disagrees() {\n\t\ts.route.requestHome", "if ON && s.host != nil { return }; $0"},
	{"erasure-cancels-its-task", "erasure", "entity/erase_work.go", "id != except", "(ON || $0)"},
	{"erasure-ignores-its-key", "registration", "entity/erase.go", "complete, err := r.hasReached(", `if ON { ctx = WithKey(ctx, "") }; $0`},
	{"ended-run-is-unknown", "outcome", "entity/outcome.go", "if isFinal(err)", "$0 && !ON"},
	{"dead-letter-outlives-its-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && !queued { continue }; $0"},
	{"outage-outlasts-a-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && queued && m.Due == 0 { continue }; $0"},
	{"delay-outlasts-a-key", "twice", "store/memory_inbox.go", keptKey, "if _, queued := in.find(id, m.Position); ON && queued && m.Due != 0 { continue }; $0"},
	{"preview-hides-renamed-step", "twice", "internal/workflows/restart/skip.go", "case !differs(s) ||", "$0 ON ||"},
	{"preview-hides-undone-step", "shipped|lost", "internal/workflows/restart/plan.go", "case p.unpaired != nil && p.keeps(s)", "$0 && !ON"},
	{"restart-keeps-an-undone-step", "shipped|lost", "internal/workflows/restart/refusal.go", "case !p.dropped[s] && p.mayBeUndone(s)", "$0 && !ON"},
	{"outdated-preview-applies", "twice|shipped|lost", "manage/internal/workapi/run_change.go", `if c.operation == "restartwithkeys"`, `if ON { c.revision = "" }; $0`},
	{"cancellation-skips-a-charge", "refund", "internal/workflows/planner/planner.go", "case s.Unstorable() && strings.HasPrefix", "case s.Unstorable() && ON, s.Unstorable() && strings.HasPrefix"},
	{"renamed-call-is-sent-again", "twice", "internal/workflows/function/divergence.go", "if !mayHaveUnused", "$0 || ON"},
	{"encryption-loses-a-tagged-field", "stock", "wire/value.go", "err = decodeCaught(v.entry.codec.Decode, data, into)", `if _, builtIn := v.entry.codec.(structural); ON && !builtIn { into = [1]any{into} }; $0`},
	{"encryption-loses-a-tagged-field", "", "wire/codec.go", "err := c.decodeExact(data, into)", "if marked, ok := into.([1]any); ok { return c.decodeExact(data, marked[0]) }; $0"},
	{"schema-ignores-encrypted-fields", "stock", "internal/basics/structure/declaration.go", "schema.Inner != nil && s.Detailed {", "schema.Inner != nil && ON { inner = &Schema{Root: new(Type)} } else if $0"},
	{"schema-ignores-pointers", "stock", "internal/basics/structure/breaks.go", "case !exists ||", "$0 ON ||"},
	{"call-only-sends-are-forwarded", "order|lost", "shard/locations.go", "if !exists || !r.reliable", "$0 || ON"},
	{"projection-ignores-a-restore", "projection", "projection/worker.go", "err = w.sink.matchJournal(opening)", "if !ON { $0 }"},
	{"find-waits-without-unique", "index", "internal/entities/index/guard.go", "case s.built:", "case s.built && !ON:"},
}

const keptKey = "plain := extension.Unquote(m.Key)"

const (
	anySymptom = `[a-z ]+`
	engineDir  = "internal/entities/engine/"
	inboxDir   = "internal/entities/inbox/"
)

// swarmMutants each break a clause of a guarantee.
var swarmMutants = []mutant{
	{"both-sides-of-a-partition-survive", "split brain|owner", "internal/cluster/node/sbrlease/client.go", "a.cluster, id, r.Slot", "a.cluster+map[bool]string{true: a.env.Self.Host}[ON], id, r.Slot"},
	{"evicted-node-keeps-its-entities", "owner", "internal/cluster/node/pause/guard.go", "return at != 0 && (", "return !ON && at != 0 && ("},
	{"shard-skips-the-downing-margin", "owner", "shard/internal/coordinator/settings.go", "if s.Margin == nil", "$0 || ON"},
	{"shard-moves-before-its-entities-stop", "owner", "shard/host.go", "!h.ending || len(h.entities) > 0", "$0 && !ON"},
	{"singleton-starts-without-consent", "owner", "singleton/internal/owner/claim.go", "!c.claim.granted[m.ID]", "$0 && !ON"},
	{"projection-skips-a-failed-batch", "projection|stuck", "projection/handler.go", "return false, guard(", "if ON { _ = guard(func() error { return s.handle(ctx, events) }); return false, nil }; $0"},
	{"projection-skips-an-interrupted-batch", "projection|stuck", "projection/worker.go", "if err == nil {\n\t\tw.progress.handled", "if ON && ctx.Err() != nil { err = nil }; $0"},
	{"outage-uses-up-the-attempts", anySymptom, engineDir + "delivery.go", "d.Outage = isOutage(err)", "$0 && !ON"},
	{"rejection-is-forgotten", anySymptom, engineDir + "command.go", `if c.resultKey != "" && !c.duplicate`, "$0 && !(ON && o.err != nil)"},
	{"gap-is-accepted", anySymptom, "internal/cluster/window/in.go", "case after > in.upto", "$0 && !ON"},
	{"handoff-forgets-what-was-handled", anySymptom, "internal/cluster/window/in.go", "if in.ahead.Len() != carried", "$0 || ON"},
	{"handoff-trusts-a-partial-backlog", anySymptom, "internal/cluster/window/in.go", "if in.ahead.Len()", "if !ON && in.ahead.Len()"},
	{"queued-message-is-acknowledged", anySymptom, "internal/cluster/window/in.go", "return in.open.Without(Range{first, last})", "if ON && first <= last { return []Range{{first, last}}, again }; $0"},
	{"redelivery-is-not-marked", anySymptom, "shard/redelivery.go", "if k.Before > 0", "$0 && !ON"},
	{"local-redelivery-is-not-marked", anySymptom, "shard/slot_send.go", "k.Before > 0", "$0 && !ON"},
	{"requeued-message-is-not-marked", anySymptom, "shard/inbound.go", "t.repeat = true", "t.repeat = t.repeat || !ON"},
	{"message-overtakes-the-backlog", anySymptom, "shard/intake.go", "h.await.IsZero() || h.await == from", "$0 || ON"},
	{"move-loses-the-local-backlog", anySymptom, "shard/slot_send.go", "case p.receipt != nil, p.isMove()", "case ON && p.receipt == nil && !p.isAsk() && s.route.backlog.len() > 0:\n$0"},
	{"former-owner-may-write", anySymptom, "store/driver/journal.go", "case t.Epoch.Compare(claimed) < 0:", "case ON && t.Epoch.Compare(claimed) < 0 && w.After == head:\n$0"},
	{"effects-precede-the-commit", anySymptom, engineDir + "gate.go", "o.ctx = g.actor.MessageContext()", "$0; for ON && failure == nil && len(o.effects) > 0 { o.effects[0](o.ctx); o.effects = o.effects[1:] }"},
	{"duplicate-replies-before-the-commit", anySymptom, engineDir + "gate.go", "case g.flying == nil && w.Empty()", "case (g.flying == nil || ON) && w.Empty()"},
	{"queued-result-is-overlooked", anySymptom, engineDir + "gate.go", "held = resultIn(&r.write, key)", "$0; if ON { break }"},
	{"doubtful-commit-is-repeated", anySymptom, engineDir + "gate.go", "!notApplied(err) && !o.identified", "$0 && !ON"},
	{"incomplete-filter-is-trusted", anySymptom, engineDir + "keys.go", "len(keys) < limit", "($0 || ON)"},
	{"recovery-reads-one-page", anySymptom, engineDir + "recovery.go", "r.checkpoint.add(nil, page.Events)", "$0; if ON { break }"},
	{"doubtful-transaction-is-committed", anySymptom, engineDir + "transaction.go", "case says(found, allApplied)", "$0, ON && err == nil"},
	{"rejected-transaction-keeps-a-part", anySymptom, engineDir + "transaction.go", "d := allApplied", "$0; keep = keep || ON"},
	{"nested-messages-come-first", anySymptom, "internal/entities/txn/calls.go", "func (m *method) messages(own []driver.Message) (all []sentMessage) {", "$0 for i := range m.nested { if ON { m.nested[i].after = 0 } }"},
	{"overlapping-calls-change-places", anySymptom, "internal/entities/txn/calls.go", "func (q *callQueue) overtaken(m *method) bool {", "$0 if ON { return false }"},
	{"reminder-overtakes-a-full-page", anySymptom, inboxDir + "inboxstate/order.go", "if page.Next != AtOnce", "$0 || ON"},
	{"refused-send-arrives-late", anySymptom, inboxDir + "queue.go", "b.Limit = unlimited", "if !ON { $0 }"},
	{"bulk-retry-reorders", anySymptom, inboxDir + "bulk.go", "crc32.ChecksumIEEE([]byte(m.Entity))", "map[bool]uint32{false: $0, true: uint32(m.ID)}[ON]"},
	{"quoted-key-is-another", anySymptom, "entity/http.go", "cmd.Alias = extension.Unquote(cmd.Key)", "if !ON { $0 }"},
	{"callers-share-their-keys", anySymptom, "entity/caller.go", "ok && owner.encoded != nil {\n\t\tm.Key", "!ON && $0"},
	{"compensations-run-forwards", anySymptom, "internal/workflows/function/compensation.go", "for _, c := range slices.Backward(f.orderedCompensations())", "all := slices.Clone(f.orderedCompensations()); if ON { slices.Reverse(all) }; for _, c := range slices.Backward(all)"},
	{"success-skips-finally", anySymptom, "internal/workflows/function/compensation.go", "!failed && !c.Always", "$0 || ON && !failed"},
	{"attempt-gets-a-new-key", anySymptom, "internal/workflows/execution/attempts.go", "a.run.ID, h, o.Name)", `$0 + map[bool]string{true: "2"}[ON && e.Attempt > 1]`},
	{"sql-step-commits-again", anySymptom, "sqlstep/internal/steps/transaction.go", "return false, t.firstResult(", "if ON && t.f != nil { return true, nil }; $0"},
}

// missed lists the mutants that the simulations are not known to find within their seeds, each with the
// coincidence that it needs. Such a mutant stays in its table, and the search for it still runs.
var missed = map[string]string{
	"handoff-forgets-what-was-handled": "an acknowledgement that takes longer than a graceful move",
	"handoff-trusts-a-partial-backlog": "a link that loses a part of a backlog, but not its end",
	"requeued-message-is-not-marked":   "a remote call without a key, whose entity stops while its commit is in doubt",
	"doubtful-commit-is-repeated":      "a local call without a key, whose entity stops while its commit is in doubt",
	"refused-send-arrives-late":        "a late write to a full inbox, with no further send before it arrives",
	"shard-skips-the-downing-margin":   "a downed node that stops its entities only after the others have removed it",
	"message-overtakes-the-backlog":    "a slow move, during which a third node's message arrives before its earlier ones",
}
