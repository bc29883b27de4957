//go:build full || acceptance

package swarm

// A mutant puts a fault back into the library. In its new text, $0 is the old text, and ON says whether the fault is selected.
// symptom matches the kinds of problem that it can cause.
type mutant struct{ name, symptom, file, old, new string }

// lifetimeMutants are faults that the library has had.
var lifetimeMutants = []mutant{
	{"stalled-shard", "stuck|why", "shard/slot_table.go", "if !t.control.Disagrees() {\n\t\ts.wantHome", "if ON && s.host != nil { return }; $0"},
	{"erasure-cancels-its-task", "erasure", "entity/internal/erasure/inventory.go", "id != except", "(ON || $0)"},
	{"erasure-ignores-its-key", "registration", "entity/internal/erasure/erase.go", "complete, err := r.hasReached(", `if ON { ctx = callers.WithKey(ctx, "") }; $0`},
	{"ended-run-is-unknown", "outcome", "entity/internal/callerr/outcome.go", "if isFinal(err)", "$0 && !ON"},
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
	{"call-only-sends-go-once", "lost", "shard/locations.go", "r.typ.Delivery == AtMostOnce", "$0 || ON"},
	{"call-only-sends-overtake", "order|lost", outboundDir + "route.go", "moves := message.QueueOf(", "if ON && r.out.sender.CallOnly && !r.Buffer.PopWhile(unlessExpired) { return false }; $0"},
	{"projection-ignores-a-restore", "projection", "projection/worker.go", "err = w.sink.matchJournal(opening)", "if !ON { $0 }"},
	{"find-waits-without-unique", "index", "internal/entities/index/guard.go", "case s.built:", "case s.built && !ON:"},
}

const keptKey = "plain := extension.Unquote(m.Key)"

const (
	anySymptom  = `[a-z ]+`
	engineDir   = "internal/entities/engine/"
	inboxDir    = "internal/entities/inbox/"
	outboundDir = "shard/internal/outbound/"
)

// swarmMutants each break a clause of a guarantee.
var swarmMutants = []mutant{
	{"both-sides-of-a-partition-survive", "split brain|owner", "internal/cluster/node/sbrlease/client.go", "a.cluster, id, r.Slot", "a.cluster+map[bool]string{true: a.env.Self.Address.String()}[ON], id, r.Slot"},
	{"evicted-node-keeps-its-entities", "owner", "internal/cluster/node/pause/guard.go", "p.expiry.Store(p.offset(t))", "if !ON { $0 }"},
	{"shard-skips-the-downing-margin", "owner", "shard/internal/coordinator/settings.go", "if s.Margin == nil", "$0 || ON"},
	{"shard-moves-before-its-entities-stop", "owner", "shard/internal/host/host.go", "len(h.entities) == 0 && ", "(ON || len(h.entities) == 0) && "},
	{"singleton-starts-without-consent", "owner", "singleton/internal/owner/claim.go", "!c.claim.granted[m.ID]", "$0 && !ON"},
	{"projection-skips-a-failed-batch", "projection|stuck", "projection/handler.go", "return false, guard(", "if ON { _ = guard(func() error { return s.handle(ctx, events) }); return false, nil }; $0"},
	{"projection-skips-an-interrupted-batch", "projection|stuck", "projection/worker.go", "if err == nil {\n\t\tw.progress.handled", "if ON && ctx.Err() != nil { err = nil }; $0"},
	{"outage-uses-up-the-attempts", anySymptom, engineDir + "delivery.go", "d.Outage = isOutage(err)", "$0 && !ON"},
	{"rejection-is-forgotten", anySymptom, engineDir + "command.go", `if c.resultKey != "" && !c.duplicate`, "$0 && !(ON && o.err != nil)"},
	{"gap-is-accepted", anySymptom, "internal/cluster/channel/core.go", "case h.kind == frameBatch && h.number == c.in.got+1:", "case ON && h.kind == frameBatch && isAhead: c.in.got = h.number - 1; return true\n$0"},
	{"move-does-not-wait-for-the-old-owner", anySymptom, outboundDir + "window.go", "case w.peer.isGone() && !w.peer.awaitsReport(now):", "case w.peer.isGone() && !w.peer.awaitsReport(now), hasMoved && ON:"},
	{"returned-message-is-forgotten", anySymptom, outboundDir + "peer.go", "case kind == envelope.KindReturned:", "case ON && kind == envelope.KindReturned && m.Ask == nil: return true\n$0"},
	{"queued-message-is-acknowledged", anySymptom, "shard/dispatcher.go", "e.CountUse()", "$0; if ON && q.Replier() == nil { q.Handled() }"},
	{"redelivery-is-not-marked", anySymptom, outboundDir + "outlet.go", "if was != returned {", "if was != returned && !ON {"},
	{"local-redelivery-is-not-marked", anySymptom, "shard/slot_messages.go", "self := s.links.Link(s.self)", "if ON { header.Flags &^= envelope.FlagRepeat }; $0"},
	{"requeued-message-is-not-marked", anySymptom, "shard/internal/inbound/request.go", "q.flags |= envelope.FlagRepeat }", "if !ON { q.flags |= envelope.FlagRepeat } }"},
	{"message-overtakes-the-backlog", anySymptom, "shard/internal/host/host.go", "from == h.previous", "($0 || ON)"},
	{"move-loses-the-local-backlog", anySymptom, "shard/slot_messages.go", "s.route.AddBacklog(m)", "if ON && !m.IsAsk() { continue }; $0"},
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
	{"quoted-key-is-another", anySymptom, "entity/internal/dispatch/command.go", "cmd.Alias = extension.Unquote(cmd.Key)", "if !ON { $0 }"},
	{"callers-share-their-keys", anySymptom, "entity/internal/callers/callers.go", "ok && owner.encoded != nil {\n\t\treturn owner.ownKey", "!ON && $0"},
	{"compensations-run-forwards", anySymptom, "internal/workflows/function/compensation.go", "for _, c := range slices.Backward(f.orderedCompensations())", "all := slices.Clone(f.orderedCompensations()); if ON { slices.Reverse(all) }; for _, c := range slices.Backward(all)"},
	{"success-skips-finally", anySymptom, "internal/workflows/function/compensation.go", "!failed && !c.Always", "$0 || ON && !failed"},
	{"attempt-gets-a-new-key", anySymptom, "internal/workflows/execution/attempts.go", "a.run.ID, h, o.Name)", `$0 + map[bool]string{true: "2"}[ON && e.Attempt > 1]`},
	{"sql-step-commits-again", anySymptom, "sqlstep/internal/steps/transaction.go", "return false, t.firstResult(", "if ON && t.f != nil { return true, nil }; $0"},
}

// missed lists the mutants that the simulations are not known to find within their seeds, each with the
// coincidence that it needs. Such a mutant stays in its table, and the search for it still runs.
var missed = map[string]string{
	"requeued-message-is-not-marked": "a remote call without a key, whose entity stops while its commit is in doubt",
	"doubtful-commit-is-repeated":    "a local call without a key, whose entity stops while its commit is in doubt",
	"refused-send-arrives-late":      "a late write to a full inbox, with no further send before it arrives",
	"shard-skips-the-downing-margin": "a downed node that stops its entities only after the others have removed it",
	"message-overtakes-the-backlog":  "a slow move, during which a third node's message arrives before its earlier ones",
}
