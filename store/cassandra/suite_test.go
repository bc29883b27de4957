//go:build acceptance

package cassandra_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/inboxtest"
	"github.com/troupe-go/troupe/internal/testing/verdicttest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/storetest"
)

const otherTables = "archive results ready index lanes receipts feed positions heads"

// featureTests runs the longer tests. They mostly wait, so five sequences run side by side. Each has
// its own keyspace, because some tests truncate tables.
func (s secureServer) featureTests(t *testing.T) {
	for table := range strings.FieldsSeq("records " + otherTables) {
		must(0, s.open(t).Session().Query("TRUNCATE $keyspace.troupe_"+table).Exec())
	}
	sequences := []func(*testing.T){
		s.adoptionAndAccess, s.newKeyspace(t, "messages").messageTests, s.newKeyspace(t, "faults").faultTests, s.newKeyspace(t, "indexes").indexTests,
		s.newKeyspace(t, "feeds").feedTests,
	}
	var running sync.WaitGroup
	for _, sequence := range sequences {
		running.Go(func() { sequence(t) })
	}
	running.Wait()
	t.Run("VerdictLog", s.verdictLog) // It runs alone, because its nodes need timely answers.
}

func (k keyspace) verdictLog(t *testing.T) {
	own := k.newKeyspace(t, "verdicts")
	verdicttest.Run(t, func(t *testing.T) store.Leases { return own.open(t) }, verdicttest.Coordinator, verdicttest.Ring)
}

// newKeyspace creates another keyspace on the same server, with all tables.
func (k keyspace) newKeyspace(t *testing.T, name string) keyspace {
	other := keyspace(strings.Replace(string(k), "/test?", "/"+name+"?", 1))
	must(0, must(cassandra.Open(t.Context(), cassandra.Config{URL: string(other)})).Close())
	return other
}

// adoptionAndAccess has the tests that need the keyspace "test". Those that pass over it come while it is small.
func (s secureServer) adoptionAndAccess(t *testing.T) {
	t.Run("IndexBesideABusyEntity", s.indexBesideABusyEntity)
	t.Run("LostHints", s.lostHints)
	t.Run("LostIndexHints", s.lostIndexHints)
	t.Run("IndexAfterViews", s.indexAfterViews)
	t.Run("ExpiredResults", s.expiredResults)
	t.Run("PasswordAndTLS", s.passwordAndTLS)
	t.Run("LoginForEachConnection", s.loginForEachConnection)
	t.Run("NodeOnAnotherKeyspace", s.nodeOnAnotherKeyspace)
	t.Run("Overlap", s.overlap)
	t.Run("WrongSettings", s.wrongSettings)
}

func (k keyspace) messageTests(t *testing.T) {
	t.Run("DelayedRepeat", k.delayedRepeat)
	t.Run("ReusedKey", k.reusedKey)
	t.Run("ReusedKeyThatNeverExpires", k.reusedKeyThatNeverExpires)
	t.Run("TrimmedTraces", k.trimmedTraces)
	t.Run("Outage", func(t *testing.T) { inboxtest.RunOutage(t, k.open(t)) })
	t.Run("Crashes", k.crashes)
	t.Run("Reaction", k.reaction)
	t.Run("LateRelay", k.lateRelay)
	t.Run("LateSender", k.lateSender)
	t.Run("RepeatedEnqueue", k.repeatedEnqueue)
	t.Run("RepeatedReplacement", k.repeatedReplacement)
	t.Run("FormerOwner", k.formerOwner)
	t.Run("CancelledReminder", k.cancelledReminder)
	t.Run("DeletionInTheBasicMode", k.deletionInTheBasicMode)
	t.Run("BusyOwner", k.busyOwner)
	t.Run("BusySender", k.busySender)
	t.Run("AbandonedReservation", k.abandonedReservation)
	t.Run("MailAsInMemory", k.mailAsInMemory)
	t.Run("DeletedMessages", k.deletedMessages)
	t.Run("ManyReminders", k.manyReminders)
	t.Run("ReminderAmongTimers", k.reminderAmongTimers)
	t.Run("NamesAsInMemory", k.namesAsInMemory)
	t.Run("ViewsExpire", k.viewsExpire)
	t.Run("ExpiredClaim", k.expiredClaim)
	t.Run("ManyRecipients", k.manyRecipients)
	t.Run("GrowingIndex", k.growingIndex)
	t.Run("Erasure", k.erasure)
	t.Run("LongPrunedRange", k.longPrunedRange)
}

func (k keyspace) faultTests(t *testing.T) {
	t.Run("ReturningOwner", k.returningOwner)
	t.Run("CrashWithoutAScan", k.crashWithoutAScan)
	t.Run("UnderFaults", k.underFaults)
	t.Run("RingRenewals", k.ringRenewals)
	t.Run("RingUnderFaults", k.ringUnderFaults)
	t.Run("AbandonedWrite", k.abandonedWrite)
	t.Run("LargeWrite", k.largeWrite)
	t.Run("RewrittenRun", k.rewrittenRun)
	t.Run("RemovedWorkflow", k.removedWorkflow)
	t.Run("Expiry", k.expiry)
	t.Run("Burst", k.burst)
	t.Run("KnownFaults", k.knownFaults)
	t.Run("SlowKnownFaults", k.slowKnownFaults)
}

func (k keyspace) indexTests(t *testing.T) {
	t.Run("Indexes", k.indexes)
	t.Run("Transactions", k.transactions)
	t.Run("Upkeep", k.upkeep)
}

func (k keyspace) suite(t *testing.T) {
	admin := k.open(t).Session()
	storetest.RunRealTime(t, func(testing.TB) storetest.Harness {
		tables := "records"
		if admin.Query("SELECT lane FROM $keyspace.troupe_lanes LIMIT 1").Iter().NumRows() > 0 {
			tables += " " + otherTables
		}
		for table := range strings.FieldsSeq(tables) {
			must(0, admin.Query("TRUNCATE $keyspace.troupe_"+table).Exec())
		}
		var shift atomic.Int64
		began := time.Now()
		return storetest.Harness{
			Open: func(t testing.TB) store.Store {
				f := k.open(t)
				f.StopClock(began)
				f.ShiftClock(&shift)
				return f
			},
			Advance: func(d time.Duration) { shift.Add(int64(d)) },
		}
	})
}
