// Package storetest (for authors of stores) is the suite that every driver of package store passes, and
// a way to have a store misbehave.
//
// All of it runs in bubbles of testing/synctest, so that no test waits for a lease to expire. A
// driver whose database has a clock of its own is given one that follows the bubble's: see
// [Harness.Tick].
package storetest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Harness is how the suite gets at an empty database.
type Harness struct {
	// Open connects to the database as one more process would. The suite closes
	// what it opened. Required.
	Open func(t testing.TB) store.Store
	// Tick sets the database's clock to a time of the bubble, which never goes
	// back in one test. Nil if the driver reads the bubble's clock by itself.
	Tick func(t testing.TB, now time.Time)
	// Advance moves the database's clock ahead, for [RunRealTime].
	Advance func(d time.Duration)
	// Restart kills the database and starts it again. Nil if there is nothing
	// that could be restarted without an end of its users.
	Restart func(t testing.TB)
	// Backup copies the database, and returns a function that restores the copy
	// while the stores stay open. If it is nil, [driver.Witness] is not tested.
	Backup func(t testing.TB) (restore func())
}

// Run runs the suite. Each test calls empty, in its bubble, for a database in
// which nothing was stored yet.
func Run(t *testing.T, empty func(t testing.TB) Harness) {
	for _, test := range slices.Concat(ofLeases(), ofState(), ofLocks(), ofJournal(), ofTransactions()) {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.run(t, newWorld(t, empty(t)))
			})
		})
	}
}

type test struct {
	name string
	run  func(*testing.T, *world)
}

func ofLeases() []test {
	return []test{
		{"Lease", testLease},
		{"LeaseRunsOut", testLeaseRunsOut},
		{"LeaseIsIdempotent", testLeaseIsIdempotent},
		{"LeaseOfManyAtOnce", testLeaseOfManyAtOnce},
		{"DWN05LongNamesStayDistinct", testLongNames},
		{"BadArguments", testBadArguments},
		{"EndedContext", testEndedContext},
		{"Restart", testRestart},

		{"Founding", testFounding},
		{"FoundingLapses", testFoundingLapses},
		{"FoundingOfManyAtOnce", testFoundingOfManyAtOnce},
		{"Runners", testRunners},
		{"MEM09DeadRowsAreFencedAndCleaned", testDeadRows},
		{"MEM10RemovedBehindItsBack", testRemovedBehindItsBack},

		{"HandleKeepsALease", testHandleKeepsALease},
		{"HandleGivesALeaseOn", testHandleGivesALeaseOn},
		{"DWN02AnswerLost", testAnswerLost},
		{"DWN02GrantedTooLate", testGrantedTooLate},
		{"DWN03PausedHolder", testPausedHolder},
		{"DWN06HungStore", testHungStore},
		{"HandleThroughARestart", testHandleThroughARestart},
		{"HandlesInAStorm", testStorm},
	}
}

func ofState() []test {
	return []test{
		{"State", testState},
		{"ValuesAreCopied", testValuesAreCopied},
		{"StateOfManyShards", testShards},
		{"Claims", testClaims},
		{"DWN03PausedWriter", testPausedWriter},
		{"StateIsIdempotent", testStateIsIdempotent},
		{"LateWrites", testLateWrites},
		{"StaleReads", testStaleReads},
		{"Pages", testPages},
		{"PagesOfLargeValues", testLargePages},
		{"StateOfManyAtOnce", testStateOfManyAtOnce},
		{"StateThroughARestart", testStateThroughARestart},
		{"StateAsInMemory", testAsInMemory},
		{"StateBadArguments", testStateBadArguments},
	}
}

func ofLocks() []test {
	return []test{
		{"Seats", testSeats},
		{"SeatRunsOut", testSeatRunsOut},
		{"Locks", testLocks},
		{"DWN04FreeAtOnce", testFreeAtOnce},
		{"EpochsGrow", testEpochsGrow},
		{"Terms", testTerms},
		{"LockOutdoneByAClaim", testOutdone},
		{"DWN02TakeWithoutAnswer", testTakeWithoutAnswer},
		{"LateTakeAndGive", testLateLocks},
		{"LocksOfManyAtOnce", testLocksOfManyAtOnce},
		{"LocksByTheThousand", testManyLocks},
		{"LocksAsInMemory", testLocksAsInMemory},
		{"LocksThroughARestart", testLocksThroughARestart},
		{"LocksBadArguments", testLocksBadArguments},
		{"SeatsInAStorm", testSeatsInAStorm},
	}
}

// ofJournal lists the tests of driver.Journal, Inbox, Indexer and Projections. A test of an optional
// interface is skipped for a store that lacks it.
func ofJournal() []test {
	return []test{
		{"JournalSnapshotsAndPruning", onJournal(testSnapshots)},
		{"JournalPER01TwoWriters", onJournal(testTwoWriters)},
		{"JournalRefusals", onJournal(testRefusals)},
		{"JournalRepeatedBatch", onJournal(testRepeatedBatch)},
		{"JournalAbandon", onJournal(testAbandon)},
		{"JournalPER07DistinctIDs", onJournal(testDistinctIDs)},
		{"JournalPages", onJournal(testJournalPages)},
		{"JournalResults", onJournal(testResults)},
		{"BatchedPuts", onJournal(testBatchedPuts)},

		{"JournalCommitAfterALostBatch", onJournal(testCommitAfterLoss)},
		{"JournalCommitAfterAllBatchesAreLost", onJournal(testCommitAfterTotalLoss)},
		{"JournalAbandonAfterALostBatch", onJournal(testAbandonAfterLoss)},
		{"JournalRestoreThatLosesNothing", onJournal(testRestoreWithoutLoss)},

		{"InboxOrderAndRepeats", onInbox(testEnqueue)},
		{"InboxBacklog", onInbox(testBacklog)},
		{"InboxBacklogWhileReceiving", onInbox(testBacklogWhileReceiving)},
		{"InboxPages", onInbox(testInboxPages)},
		{"InboxMailIsAtomic", onInbox(testMail)},
		{"InboxReminders", onInbox(testReminders)},
		{"InboxReminderEdits", onInbox(testReminderEdits)},
		{"InboxDeadLetters", onInbox(testDeadLetters)},
		{"InboxKeepsKeys", onInbox(testKeptKeys)},
		{"InboxRetryReminder", onInbox(testRetryReminder)},
		{"InboxEraseDeadLetters", onInbox(testEraseDeadLetters)},
		{"InboxRepeatedDeadLetters", onInbox(testRepeatedDeadLetters)},

		{"ProjectionOffsets", onProjections(testOffsets)},
		{"ProjectionPages", onProjections(testProjectionPages)},
		{"ProjectionRetention", onProjections(testRetention)},

		{"ListingEntities", onJournal(testEntities)},
		{"ListingExactIDs", onJournal(testExactIDs)},
		{"ListingPurge", onJournal(testPurge)},
		{"ListingPurgeRetainsUnreadEvents", onJournal(testPurgeRetains)},

		{"IndexRanges", onIndexer(testIndexRanges)},
		{"IndexEntriesAreReplaced", onIndexer(testEntriesAreReplaced)},
		{"IndexEntriesOfEntities", onIndexer(testEntriesOf)},
		{"IndexUniqueKeys", onIndexer(testUniqueKeys)},
		{"IndexRefusedWrites", onIndexer(testRefusedEntries)},
		{"IndexOneKeyOfManyAtOnce", onIndexer(testOneKeyOfMany)},
		{"IndexLimits", onIndexer(testIndexLimits)},
		{"IndexDrop", onIndexer(testDropIndex)},

		// These test the shortcuts with which a store may save its callers a request.
		{"JournalLoadListsKeys", onJournal(testLoadListsKeys)},
		{"JournalLoadAgreesWithResults", onJournal(testLoadAgreesWithResults)},
		{"JournalRenewsKeys", onJournal(testRenewedKeys)},
		{"JournalLoadWithAKey", onJournal(testLoadWithAKey)},
		{"JournalWriteWithoutALoad", onJournal(testWriteWithoutALoad)},
		{"InboxReceipts", onInbox(testReceipts)},
		{"InboxRecalls", onInbox(testRecalls)},
	}
}

// ofTransactions lists the tests of driver.Journal.CommitAll.
func ofTransactions() []test {
	return []test{
		{"TransactionBesideOwners", onTransactor(testBesideOwners)},
		{"TransactionRefusals", onTransactor(testTransactionRefusals)},
		{"TransactionRacesItsAbort", onTransactor(testRaceWithAbort)},
		{"TransactionReminderIsCancelledByItsOwner", onTransactor(testForeignReminder)},
		{"TransactionSwapsUniqueKeys", onTransactor(testSwappedKeys)},
		{"TransactionReadsAreChecked", onIsolator(testCheckedReads)},
		{"TransactionReadsExcludeEachOther", onIsolator(testRacingReads)},
		{"TransactionSharesItsMarker", onArbiter(testSharedMarker)},
		{"TransactionPromisesAreChecked", onArbiter(testPromises)},
		{"TransactionOvertakesNoMessage", onTransactor(testEmptyInbox)},
	}
}

// A world is one test with its database, in a bubble.
type world struct {
	Harness
	t *testing.T
}

func newWorld(t *testing.T, h Harness) *world {
	w := &world{Harness: h, t: t}
	w.pass(0)
	return w
}

// open gives one more way to the database.
func (w *world) open() store.Store {
	w.t.Helper()
	s := w.Open(w.t)
	w.t.Cleanup(func() {
		if err := s.Close(); err != nil {
			w.t.Errorf("Close = %v", err)
		}
	})
	return s
}

// pass lets time go by, for the database and the process alike, in steps that
// are small beside a ttl.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	if w.Advance != nil {
		w.Advance(d)
		return
	}
	if w.Tick == nil {
		time.Sleep(d)
		return
	}
	for end := time.Now().Add(d); ; time.Sleep(min(time.Until(end), ttl/10)) {
		w.Tick(w.t, time.Now())
		synctest.Wait() // nobody works at a time that is over
		if !time.Now().Before(end) {
			return
		}
	}
}

// ttl is that of the leases and rows of the tests.
const ttl = 10 * time.Second

// wait bounds calls that are expected to be answered.
func wait(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// errorOf drops the result of a call.
func errorOf[T any](_ T, err error) error { return err }

// succeeded ends the test if a call has failed.
func succeeded(t testing.TB, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s = %v; want no error", what, err)
	}
}

// unanswered ends the test unless the outcome of a call is unknown.
func unanswered(t testing.TB, what string, err error) {
	t.Helper()
	if !errors.Is(err, store.ErrUnknown) || driver.Refused(err) {
		t.Fatalf("%s = %v; want %v", what, err, store.ErrUnknown)
	}
}
