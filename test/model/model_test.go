package model

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

// These sets hold one node each.
const (
	nodeA set = 1 << iota
	nodeB
	nodeC
	nodeD
)

// The scenarios of the log and of membership.
var (
	threeMembers = scenario{
		name:    "three members",
		members: 3,
		allowed: budget{verdicts: 3, crashes: 1, delays: 1},
	}
	oneRejoiner = scenario{
		name:    "two members and a joiner that starts over",
		members: 2, joiners: 1, rejoins: true,
		allowed: budget{verdicts: 3},
	}
	twoRejoiners = scenario{
		name:    "one member and two joiners that start over",
		members: 1, joiners: 2, rejoins: true,
		allowed: budget{verdicts: 2, crashes: 1},
	}
	twoJoiners = scenario{
		name:    "two members and two joiners",
		members: 2, joiners: 2, eager: true,
		allowed: budget{verdicts: 2},
	}
	chainOfVerdicts = scenario{
		name:    "two joiners and a chain of verdicts",
		members: 2, joiners: 2, eager: true,
		allowed: budget{verdicts: 3},
		script:  []set{nodeA, nodeB, nodeC},
	}
	movedAddress = scenario{
		name:    "a successor whose predecessor may still run",
		members: 2, joiners: 1, successor: true,
		allowed: budget{verdicts: 3, crashes: 1, delays: 1},
	}
	restartWithoutLog = scenario{
		name:    "a restart among joiners without the log",
		members: 1, joiners: 3, successor: true, noLog: true,
		allowed: budget{crashes: 1},
	}
)

// The scenarios with two data centers.
var (
	remoteRestart = scenario{
		name:    "a restart beside another data center",
		members: 2, joiners: 2, remote: nodeB, successor: true,
		allowed: budget{verdicts: 2, crashes: 1},
	}
	newCenter = scenario{
		name:    "the first members of a data center",
		members: 2, joiners: 2, remote: nodeC | nodeD, eager: true,
	}
	newCenterWithVerdict = scenario{
		name:    "the first members of a data center and a verdict",
		members: 2, joiners: 2, remote: nodeC | nodeD, eager: true,
		allowed: budget{verdicts: 1},
	}
)

// The scenarios in which work moves.
var (
	twoWitnesses = scenario{
		name:    "two witnesses",
		members: 2, fencing: true, resigning: true,
		allowed: budget{verdicts: 2, crashes: 1, delays: 1},
	}
	threeWitnesses = scenario{
		name:    "three witnesses",
		members: 3, fencing: true, resigning: true, eager: true,
		allowed: budget{verdicts: 2},
	}
	joiningWitness = scenario{
		name:    "a joiner as a witness with the margin",
		members: 1, joiners: 1, rejoins: true, fencing: true, margin: true,
		allowed: budget{verdicts: 2, crashes: 1, delays: 1},
	}
	marginOfThree = scenario{
		name:    "the margin with three members",
		members: 3, margin: true, suspensions: true,
		allowed: budget{verdicts: 2, crashes: 1},
	}
	marginWithJoiner = scenario{
		name:    "the margin with a joiner",
		members: 2, joiners: 1, margin: true, suspensions: true,
		allowed: budget{verdicts: 2, crashes: 1},
	}
	// The confirmation of a majority is a second defense, for a failure detector that is out of date.
	staleDetector = scenario{
		name:    "the margin with two members that trust a stale failure detector",
		members: 2, margin: true, suspensions: true,
		allowed: budget{verdicts: 2, crashes: 1},
		without: askAfterWaking,
	}
	earlyMarginOfThree = scenario{
		name:    "the margin from the last answers, with three members that trust a stale failure detector",
		members: 3, margin: true, earlyMargin: true, suspensions: true,
		allowed: budget{verdicts: 2, crashes: 1},
		without: askAfterWaking,
	}
)

// The scenarios in which the store loses slots.
var (
	lossAfterReading = scenario{
		name:    "a loss after all have read the log",
		members: 3, lossTime: afterAllRead,
		allowed: budget{verdicts: 3, losses: 1},
	}
	lossAfterHearing = scenario{
		name:    "a loss after all have heard the position",
		members: 2, lossTime: afterAllHeard,
		allowed: budget{verdicts: 2, losses: 1},
	}
	// Closing lost slots is a second defense, for a member that has yet to reread.
	lossWithoutRereading = scenario{
		name:    "a loss after all have heard the position without rereading",
		members: 2, lossTime: afterAllHeard,
		allowed: budget{verdicts: 2, losses: 1},
		without: rereadLastSlot,
	}
	lossAmongThree = scenario{
		name:    "a loss among three members",
		members: 3, eager: true,
		allowed: budget{verdicts: 2, losses: 1},
	}
	lossOfTwoVerdicts = scenario{
		name:    "a loss with a crashed member and four verdicts",
		members: 3, crashed: nodeC, eager: true,
		allowed: budget{verdicts: 4, losses: 1, delays: 1},
	}
	twoLosses = scenario{
		name:    "two losses",
		members: 3, crashed: nodeC, eager: true,
		allowed: budget{verdicts: 3, losses: 2, delays: 1},
	}
	lossWithJoiner = scenario{
		name:    "a loss with a joiner",
		members: 2, joiners: 1, eager: true,
		allowed: budget{verdicts: 2, losses: 1},
		script:  []set{nodeB, nodeA},
	}
)

func TestInvariantsHold(t *testing.T) {
	checkInvariants(t,
		threeMembers, oneRejoiner, twoRejoiners, movedAddress, restartWithoutLog, newCenter,
		twoWitnesses, threeWitnesses, joiningWitness, marginOfThree, marginWithJoiner, staleDetector, earlyMarginOfThree,
		lossAfterReading, lossAfterHearing, lossWithoutRereading, lossAmongThree, lossOfTwoVerdicts)
}

func TestInvariantsHoldInLargerScenarios(t *testing.T) {
	tier.Need(t, tier.Full)
	checkInvariants(t, chainOfVerdicts, remoteRestart, newCenterWithVerdict, lossWithJoiner)
}

func TestInvariantsHoldInTheLargestScenarios(t *testing.T) {
	tier.Need(t, tier.Long)
	checkInvariants(t, twoJoiners, twoLosses)
}

func checkInvariants(t *testing.T, scenarios ...scenario) {
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			expect(t, c, c.promises(), "")
		})
	}
}

// necessities has a scenario for each rule, whose invariants hold until the rule is removed.
var necessities = []struct {
	name     string
	rule     rule
	scenario scenario
	breaks   invariant
}{
	{"readInOrder", readInOrder, threeMembers, twoClusters},
	{"stopWhenNamed", stopWhenNamed, threeMembers, twoClusters},
	{"downAfterVerdict", downAfterVerdict, threeMembers, twoClusters},
	{"closeUnansweredWrite", closeUnansweredWrite, threeMembers, staleVerdict},

	{"establishedMarksDown", establishedMarksDown, chainOfVerdicts, twoClusters},
	{"establishAfterSeen", establishAfterSeen, chainOfVerdicts, twoClusters},
	{"establishedReplaces", establishedReplaces, restartWithoutLog, twoClusters},
	{"replaceAfterVerdict", replaceAfterVerdict, movedAddress, twoClusters},
	{"welcomeCarriesNames", welcomeCarriesNames, twoRejoiners, twoClusters},

	{"downInOwnCenter", downInOwnCenter, remoteRestart, twoClusters},
	{"replaceInOwnCenter", replaceInOwnCenter, remoteRestart, twoClusters},
	{"firstSeenByAll", firstSeenByAll, newCenter, twoClusters},

	{"fenceAfterVerdict", fenceAfterVerdict, twoWitnesses, hiddenEviction},
	{"stopAcknowledging", stopAcknowledging, twoWitnesses, twoOwners},
	{"awaitAcknowledgement", awaitAcknowledgement, twoWitnesses, twoOwners},
	{"takeLease", takeLease, twoWitnesses, twoOwners},
	{"keepWitness", keepWitness, twoWitnesses, twoOwners},
	{"joinerKeepsWitnesses", joinerKeepsWitnesses, joiningWitness, twoOwners},
	{"resignForGood", resignForGood, twoWitnesses, twoOwners},
	{"resignOnlyBeforeVerdict", resignOnlyBeforeVerdict, twoWitnesses, twoOwners},

	{"awaitMargin", awaitMargin, marginOfThree, twoOwners},
	{"ignoreDown", ignoreDown, marginOfThree, twoOwners},
	{"resumeInContact", resumeInContact, marginOfThree, twoOwners},
	{"askAfterWaking", askAfterWaking, marginOfThree, twoOwners},
	{"resumeWithMajority", resumeWithMajority, staleDetector, twoOwners},
	{"withholdConfirmation", withholdConfirmation, staleDetector, twoOwners},
	{"survivorsAreHalf", survivorsAreHalf, earlyMarginOfThree, twoOwners},
	{"confirmationIsAnswer", confirmationIsAnswer, earlyMarginOfThree, twoOwners},

	{"closeLostSlots", closeLostSlots, lossWithoutRereading, lastingSplit},
	{"rereadLastSlot", rereadLastSlot, lossOfTwoVerdicts, lastingSplit},
	{"rereadBeforeAdvancing", rereadBeforeAdvancing, lossOfTwoVerdicts, lastingSplit},
	{"uniqueEntries", uniqueEntries, lossOfTwoVerdicts, lastingSplit},
	{"restoreRemovals", restoreRemovals, lossWithJoiner, lastingSplit},
	{"welcomeCarriesEntries", welcomeCarriesEntries, lossWithJoiner, lastingSplit},
}

func TestEachRuleIsNecessary(t *testing.T) {
	untested := endOfRules - 1
	for _, c := range necessities {
		untested &^= c.rule
		t.Run(c.name, func(t *testing.T) {
			expect(t, c.scenario.lacking(c.rule), []invariant{c.breaks}, c.breaks)
		})
	}
	if untested != 0 {
		t.Errorf("the rules with the bits %b have no scenario that needs them", untested)
	}
}

// A member that has only heard of a lost verdict does not know that it was named. It closes the slot
// and can win the next one, until the other side reads that.
func TestALostVerdictAllowsATemporarySplit(t *testing.T) {
	expect(t, lossAfterHearing, []invariant{twoClusters}, twoClusters)
}

// expect explores a scenario, and checks which of the invariants breaks, if any.
func expect(t *testing.T, c scenario, invariants []invariant, want invariant) {
	t.Helper()
	got, err := explore(c, invariants...)
	switch {
	case err != nil:
		t.Errorf("%s: %v", c.name, err)
	case got.broken == want:
		t.Log(got)
	case want == "":
		t.Errorf("%s: want no violation, got %v", c.name, got)
	default:
		t.Errorf("%s: want %q, got %v", c.name, want, got)
	}
}
