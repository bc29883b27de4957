package model

// A rule is a part of the protocol that a scenario can remove. Rules combine as a bit set.
type rule uint64

// The rules are grouped by subject: the log, membership, data centers, fencing, the downing margin
// and lost slots.
const (
	// A member reads every slot in order, and writes only to the first free one.
	readInOrder rule = 1 << iota
	// A member that reads its own name stops.
	stopWhenNamed
	// A member marks another as Down only after the log names it.
	downAfterVerdict
	// A member that no longer wants an unanswered write closes the slot with an empty entry.
	closeUnansweredWrite

	// Only an established member marks others as Down.
	establishedMarksDown
	// An Up member is established only once the older Up members of its data center have seen it Up.
	establishAfterSeen
	// Only an established member replaces a living incarnation with its successor.
	establishedReplaces
	// It does so only after the log names the predecessor.
	replaceAfterVerdict
	// The admitter tells a joiner which members of its view the log has named.
	welcomeCarriesNames

	// A member marks only members of its own data center as Down.
	downInOwnCenter
	// A member replaces only incarnations of its own data center.
	replaceInOwnCenter
	// The first members of a data center become Up only after all members have seen them.
	firstSeenByAll

	// A witness takes a liveness lease only after it has read the verdict.
	fenceAfterVerdict
	// A witness that has read the verdict stops acknowledging.
	stopAcknowledging
	// It then waits until its last acknowledgement has expired.
	awaitAcknowledgement
	// It then takes the member's liveness lease, before the work moves.
	takeLease
	// A member forgets a witness only when the log names it, or when it resigns.
	keepWitness
	// That includes a joiner that starts over, and is admitted to the same cluster again.
	joinerKeepsWitnesses
	// A witness that has resigned never fences.
	resignForGood
	// A witness does not resign from a member whose verdict it has read, since it may have fenced it.
	resignOnlyBeforeVerdict

	// The work of a removed member that was not fenced moves only after the downing margin.
	awaitMargin
	// A member does not answer the heartbeats of one that it has marked as Down.
	ignoreDown
	// A paused member resumes only when no member is unreachable for it.
	resumeInContact
	// After a suspension, every member counts as unreachable until it answers a new request.
	askAfterWaking
	// A paused member resumes only when a majority of its view confirms it.
	resumeWithMajority
	// A member does not confirm one that it knows to be Down or named.
	withholdConfirmation
	// The margin counts from the survivors' last answers only if they are at least half of the members.
	survivorsAreHalf
	// A confirmation counts as such an answer.
	confirmationIsAnswer

	// A member closes the free slots up to the highest position that it has heard of.
	closeLostSlots
	// A member rereads its last slot at intervals, and rewinds if that has changed.
	rereadLastSlot
	// It also rereads that slot before it accepts the next one.
	rereadBeforeAdvancing
	// No two requests write equal entries, not even a request and its repetition. A slot that was lost
	// and written again therefore differs.
	uniqueEntries
	// A member that has seen another Down or removed writes that name if the log lacks it, even if it
	// has never read the verdict and the other is no longer in its view.
	restoreRemovals
	// A joiner remembers the entries that its admitter remembers.
	welcomeCarriesEntries

	endOfRules
)
