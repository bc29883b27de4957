//go:build acceptance

package cassandra_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/inboxtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// allFeatures runs the tests of OpenFull. Those that pass over the keyspace come while it is small.
func (s secureServer) allFeatures(t *testing.T) {
	must(0, s.open(t).Session().Query("TRUNCATE test.troupe_records").Exec())
	t.Run("IndexBesideABusyEntity", s.indexBesideABusyEntity)
	t.Run("SwitchOver", s.switchOver)
	t.Run("LostHints", s.lostHints)
	t.Run("LostIndexHints", s.lostIndexHints)
	t.Run("IndexAfterViews", s.indexAfterViews)
	t.Run("Suite", s.fullSuite)
	t.Run("ExpiredResults", s.expiredResults)
	t.Run("DelayedRepeat", s.delayedRepeat)
	t.Run("TrimmedTraces", s.trimmedTraces)
	t.Run("PasswordAndTLS", s.passwordAndTLS)
	t.Run("LoginForEachConnection", s.loginForEachConnection)
	t.Run("NodeOnAnotherKeyspace", s.nodeOnAnotherKeyspace)
	t.Run("Outage", func(t *testing.T) { inboxtest.RunOutage(t, s.openFull(t)) })
	t.Run("Overlap", s.overlap)
	t.Run("Crashes", s.crashes)
	t.Run("Reaction", s.reaction)
	t.Run("LateRelay", s.lateRelay)
	t.Run("LateSender", s.lateSender)
	t.Run("RepeatedEnqueue", s.repeatedEnqueue)
	t.Run("RepeatedReplacement", s.repeatedReplacement)
	t.Run("FormerOwner", s.formerOwner)
	t.Run("CancelledReminder", s.cancelledReminder)
	t.Run("DeletionDuringARollback", s.deletionDuringARollback)
	t.Run("BusyOwner", s.busyOwner)
	t.Run("BusySender", s.busySender)
	t.Run("AbandonedReservation", s.abandonedReservation)
	t.Run("MailAsInMemory", s.mailAsInMemory)
	t.Run("DeletedMessages", s.deletedMessages)
	t.Run("ManyReminders", s.manyReminders)
	t.Run("ReminderAmongTimers", s.reminderAmongTimers)
	t.Run("NamesAsInMemory", s.namesAsInMemory)
	t.Run("CancelDuringARollback", s.cancelDuringARollback)
	t.Run("ViewsExpire", s.viewsExpire)
	t.Run("ExpiredClaim", s.expiredClaim)
	t.Run("WrongSettings", s.wrongSettings)
	t.Run("ManyRecipients", s.manyRecipients)
	t.Run("GrowingIndex", s.growingIndex)
	t.Run("Erasure", s.erasure)
	t.Run("LongPrunedRange", s.longPrunedRange)
	t.Run("ReturningOwner", s.returningOwner)
	t.Run("CrashWithoutAScan", s.crashWithoutAScan)
	t.Run("UnderFaults", s.underFaults)
	t.Run("RingRenewals", s.ringRenewals)
	t.Run("RingUnderFaults", s.ringUnderFaults)
	t.Run("Example", func(t *testing.T) { t.Setenv("CASSANDRA_URL", string(s.keyspace)); ExampleOpenFull() })
	t.Run("AbandonedWrite", s.abandonedWrite)
	t.Run("LargeWrite", s.largeWrite)
	t.Run("RewrittenRun", s.rewrittenRun)
	t.Run("RemovedWorkflow", s.removedWorkflow)
	t.Run("Expiry", s.expiry)
	t.Run("Burst", s.burst)
	t.Run("KnownFaults", s.knownFaults)
	t.Run("SlowKnownFaults", s.slowKnownFaults)
	t.Run("Indexes", s.indexes)
	t.Run("Transactions", s.transactions)
	t.Run("Upkeep", s.upkeep)
}

func (k keyspace) fullSuite(t *testing.T) {
	admin := k.openFull(t).Session()
	storetest.RunRealTime(t, func(testing.TB) storetest.Harness {
		tables := "records"
		if admin.Query("SELECT lane FROM test.troupe_lanes LIMIT 1").Iter().NumRows() > 0 {
			tables += " archive results ready index lanes receipts feed positions heads"
		}
		for table := range strings.FieldsSeq(tables) {
			must(0, admin.Query("TRUNCATE test.troupe_"+table).Exec())
		}
		var shift atomic.Int64
		began := time.Now()
		return storetest.Harness{
			Open: func(t testing.TB) store.Store {
				f := k.openFull(t)
				f.StopClock(began)
				f.ShiftClock(&shift)
				return f
			},
			Advance: func(d time.Duration) { shift.Add(int64(d)) },
		}
	})
}
