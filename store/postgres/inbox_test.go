//go:build full || acceptance

package postgres

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A mailTest sends and handles messages through one store, as a node does.
type mailTest struct {
	*Store
	t      *testing.T
	config Config
	sql    *pgx.Conn
	limit  int
	number int64
}

func newMailTest(t *testing.T) *mailTest {
	c := fresh(t)
	m := &mailTest{Store: opened(t, c), t: t, config: c, limit: 10_000}
	m.sql = session(t, m.config)
	must(t, m.Claim(t.Context(), owner))
	return m
}

func (m *mailTest) send(entity, data string, copies int) error {
	m.number++
	one := driver.Message{Type: wallets.Type, Entity: entity, Data: []byte(data)}
	return m.Enqueue(m.t.Context(), driver.MessageBatch{
		TypeID: wallets, Writer: "sender", Number: m.number,
		Limit: driver.Backlog{Messages: m.limit, Bytes: 1 << 30}, Messages: slices.Repeat([]driver.Message{one}, copies),
	})
}

func (m *mailTest) commit(entity string, mail driver.Mail) error {
	m.number++ // and a new writer, which keeps the journal's bookkeeping out of the counts
	return m.Commit(m.t.Context(), driver.Batch{
		Writer: fmt.Sprint("w", m.number), Number: 1, Writes: []driver.Write{{Ownership: owner, Entity: entity, Mail: mail}},
	})
}

// handle acknowledges a page of messages and returns their data.
func (m *mailTest) handle(entity string) string {
	pages, err := m.Receive(m.t.Context(), wallets, []string{entity}, 1)
	must(m.t, err)
	var mail driver.Mail
	var data []string
	for _, one := range pages[0].Messages {
		mail.Acks, data = append(mail.Acks, driver.Ack{Position: one.Position}), append(data, string(one.Data))
	}
	must(m.t, m.commit(entity, mail))
	return strings.Join(data, " ")
}

func (m *mailTest) scan() (entities string) {
	page, err := m.Pending(m.t.Context(), wallets.Cluster, driver.Position{}, 1, 5000)
	must(m.t, err)
	for _, one := range page {
		entities += one.Entity
	}
	return entities
}

// calls sends and handles n times so many messages of entity a, with a scan now and then.
func (m *mailTest) calls(n, each int) {
	for i := range n {
		must(m.t, m.send("a", strings.Repeat("x", 100), each))
		if m.handle("a"); i%50 == 0 {
			m.scan()
		}
	}
}

// growth returns how much f adds to a statistic. A backend reports its counts when it exits.
func (m *mailTest) growth(query string, f func()) int {
	read := func() (n int) {
		m.data.conns.Reset()
		m.control.conns.Reset()
		for last := -1; n != last; time.Sleep(20 * time.Millisecond) {
			awaitStatistics(m.t, m.sql)
			last, n = n, scalar[int](m.t, m.sql, query)
		}
		return n
	}
	before := read()
	f()
	return read() - before
}

// pages returns the pages of some tables and their indexes that f reads.
func (m *mailTest) pages(f func(), tables ...string) int {
	return m.growth(`SELECT sum(heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit)::bigint
		FROM pg_statio_user_tables WHERE relid = ANY ('{`+strings.Join(tables, ",")+`}'::regclass[])`, f)
}

func TestOldTransactionDoesNotSlowTheInbox(t *testing.T) {
	m := newMailTest(t)
	must(t, m.send("stuck", "never handled", 1))
	m.calls(100, 1)
	measure := func() int { return m.pages(func() { m.calls(100, 1) }, "inbox_messages", "journal_writers") }
	before := measure()
	execute(t, session(t, m.config), `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id(), count(*) FROM inbox_messages`)
	m.calls(150, 200)
	m.calls(1000, 1)
	if after := measure(); after > 2*before {
		t.Errorf("100 calls read %d pages after 31,000 messages in an open transaction, and %d before", after, before)
	}
}

// remind sets a reminder of entity a through one writer, as its owner does.
func (m *mailTest) remind(acks []driver.Ack, due int64) {
	mail := driver.Mail{Acks: acks}
	if due != 0 {
		mail.Cancels = []string{"alarm"}
		mail.Outbox = []driver.Message{{Position: driver.Position{Due: due}, Type: wallets.Type, Entity: "a", Reminder: "alarm"}}
	}
	m.number++
	must(m.t, m.Commit(m.t.Context(), driver.Batch{Writer: "owner", Number: m.number, Writes: []driver.Write{{Ownership: owner, Entity: "a", Mail: mail}}}))
}

// due returns the messages of entity a that are due at now, after checking that a scan agrees.
func (m *mailTest) due(now int64, scan bool) []driver.Message {
	pages, err := m.Receive(m.t.Context(), wallets, []string{"a"}, now)
	must(m.t, err)
	if scan {
		page, err := m.Pending(m.t.Context(), wallets.Cluster, driver.Position{}, now, 5000)
		if must(m.t, err); len(page) != len(pages[0].Messages) {
			m.t.Fatalf("at %d the scan found %d messages, and the entity %d", now, len(page), len(pages[0].Messages))
		}
	}
	return pages[0].Messages
}

func TestOldTransactionDoesNotSlowReminders(t *testing.T) {
	for name, again := range map[string]func(m *mailTest, p driver.Position){
		"repeating":      func(m *mailTest, p driver.Position) { m.remind([]driver.Ack{{Position: p, Next: p.Due + 1}}, 0) },
		"set by itself":  func(m *mailTest, p driver.Position) { m.remind([]driver.Ack{{Position: p}}, p.Due+1) },
		"set afterwards": func(m *mailTest, p driver.Position) { m.remind([]driver.Ack{{Position: p}}, 0); m.remind(nil, p.Due+1) },
		"replaced":       func(m *mailTest, p driver.Position) { m.remind(nil, p.Due+1) },
	} {
		t.Run(name, func(t *testing.T) {
			m, now := newMailTest(t), int64(100_000)
			m.remind(nil, now)
			ring := func() {
				for i := range 50 {
					due := m.due(now, i%10 == 0)
					if now++; len(due) != 1 {
						t.Fatalf("%d reminders are due, want 1", len(due))
					}
					again(m, due[0].Position)
				}
			}
			ring()
			before := m.pages(ring, "inbox_messages")
			old := session(t, m.config)
			execute(t, old, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM inbox_messages`)
			execute(t, m.sql, `INSERT INTO inbox_messages (cluster, type, entity, recipient, key, metadata, data, reminder, due, sent)
				SELECT 'c', 'wallet', 'a', 'a', '', '', '', 'alarm', generate_series(1, 30000), 0`, `DELETE FROM inbox_messages WHERE due <= 30000`)
			ring()
			m.sql.Close(t.Context()) // reports its own reads
			m.sql, m.hints.nextAudit = session(t, m.config), time.Now().Add(time.Hour)
			if after := m.pages(ring, "inbox_messages"); after > 4*before {
				t.Errorf("50 reminders read %d pages after 30,000 in an open transaction, and %d before", after, before)
			}
		})
	}
}

// The open transaction is another node, whose message is due before everything that was scanned.
func TestMessageDueInThePastIsFound(t *testing.T) {
	m := newMailTest(t)
	late := session(t, m.config)
	for _, scanFirst := range []bool{false, true} {
		m.remind(nil, 1000)
		m.due(2000, true)
		execute(t, late, `BEGIN; INSERT INTO inbox_messages (cluster, type, entity, recipient, key, metadata, data, due, sent)
			VALUES ('c', 'wallet', 'a', 'a', '', '', '', 1, 0)`)
		for range 3 {
			m.due(2000, true)
		}
		if execute(t, late, `COMMIT`); scanFirst && m.scan() != "a" {
			t.Error("the scan has missed the message")
		}
		due := m.due(2000, true)
		if len(due) != 2 || due[0].Due != 1 {
			t.Fatalf("received %v, want the message and then the reminder", due)
		}
		m.remind([]driver.Ack{{Position: due[0].Position}}, 0)
	}
}

func TestReminderSetByAnotherWriterIsReplaced(t *testing.T) {
	m := newMailTest(t)
	m.remind(nil, 500)
	must(t, m.commit("a", driver.Mail{Cancels: []string{"alarm"}, Outbox: []driver.Message{
		{Position: driver.Position{Due: 100}, Type: wallets.Type, Entity: "a", Reminder: "alarm"},
	}}))
	m.remind(nil, 700)
	if due := m.due(1000, true); len(due) != 1 || due[0].Due != 700 {
		t.Errorf("received %v, want only the last reminder", due)
	}
}

func TestBacklogLimitIsExactForOneSenderAndCloseForTwo(t *testing.T) {
	m := newMailTest(t)
	other := &mailTest{Store: opened(t, m.config), t: t, limit: 640}
	fill := func(m *mailTest, entity string, copies int) (sent int) {
		for m.number = max(m.number, other.number); m.send(entity, "x", copies) == nil; sent += copies {
			other.number = m.number
		}
		return sent
	}
	if m.limit = 640; fill(m, "a", 4) != 640 {
		t.Error("one sender has not filled the inbox exactly")
	}
	must(t, m.send("b", "x", 4))
	other.number = m.number
	if n := 4 + fill(other, "b", 4) + fill(m, "b", 1); n < 640 || n > 650 {
		t.Errorf("two senders stored %d messages, want 640 to 650", n)
	}
}

func TestSendToALongBacklogReadsFewPages(t *testing.T) {
	m := newMailTest(t)
	measure := func(entity string) int {
		return m.pages(func() {
			for range 300 {
				if err := m.send(entity, "x", 1); err != nil && !errors.Is(err, store.ErrBacklog) {
					t.Fatal(err)
				}
			}
		}, "inbox_messages")
	}
	for range 10 {
		must(t, m.send("long", strings.Repeat("x", 100), 900))
		must(t, m.send("full", strings.Repeat("x", 100), 1000))
	}
	if short, long, full := measure("short"), measure("long"), measure("full"); max(long, full) > 2*short {
		t.Errorf("300 sends read %d pages with an empty inbox, %d with 9,000 messages and %d with a full one", short, long, full)
	}
}

func TestInboxRefusalsAreNoServerErrors(t *testing.T) {
	m := newMailTest(t)
	m.limit = 1
	must(t, m.send("a", "first", 1))
	if n := m.growth(rollbacks, func() {
		if err := m.send("a", "secret", 1); !errors.Is(err, store.ErrBacklog) {
			t.Errorf("Enqueue = %v, want ErrBacklog", err)
		}
		if err := m.commit("a", driver.Mail{Acks: []driver.Ack{{Position: driver.Position{ID: 99}}}}); !errors.Is(err, store.ErrNoMessage) {
			t.Errorf("Commit = %v, want ErrNoMessage", err)
		}
	}); n != 0 {
		t.Errorf("%d transactions failed", n)
	}
}

const rollbacks = `SELECT xact_rollback FROM pg_stat_database WHERE datname = current_database()`

// The open transaction is a sender of an earlier release that has its ID but commits late.
func TestLateCommitIsNeitherSkippedNorOvertaken(t *testing.T) {
	m := newMailTest(t)
	late := session(t, m.config)
	m.calls(3, 200)
	execute(t, late, `BEGIN; INSERT INTO inbox_messages (cluster, type, entity, recipient, key, metadata, data, due, sent)
		VALUES ('c', 'wallet', 'a', 'a', '', '', 'late', 0, 0)`)
	for range 3 {
		m.calls(2, 200)
	}
	execute(t, late, `COMMIT`)
	must(t, m.send("a", "next", 1))
	if scanned, got := m.scan(), m.handle("a"); scanned != "aa" || got != "late next" {
		t.Errorf("the scan found %q and the entity received %q, want both messages in order", scanned, got)
	}
}

func TestRestoredMessagesAreDelivered(t *testing.T) {
	const putBack = `INSERT INTO inbox_messages OVERRIDING SYSTEM VALUE SELECT * FROM backup`
	for name, restore := range map[string]func(*mailTest){
		"table": func(m *mailTest) { execute(m.t, m.sql, `TRUNCATE inbox_messages`, putBack) },
		"sequence": func(m *mailTest) {
			execute(m.t, m.sql, putBack, `SELECT setval('inbox_messages_id_seq', 1)`)
		},
		"rows only": func(m *mailTest) {
			execute(m.t, m.sql, putBack)
			m.hints.nextAudit = time.Time{}
			m.scan()
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMailTest(t)
			must(t, m.send("a", "old", 1))
			execute(t, m.sql, `CREATE TABLE backup AS SELECT * FROM inbox_messages`)
			for range 3 {
				m.calls(2, 100)
			}
			restore(m)
			must(t, m.send("a", "new", 1))
			if got := m.handle("a"); got != "old new" {
				t.Errorf("received %q, want both messages", got)
			}
		})
	}
}

func TestLockedMessageDelaysNoSend(t *testing.T) {
	m := newMailTest(t)
	must(t, m.send("a", "locked", 1))
	execute(t, session(t, m.config), `BEGIN; SELECT FROM inbox_messages FOR UPDATE`)
	must(t, errors.Join(m.send("a", "same entity", 1), m.send("b", "other", 1)))
	if got := m.handle("b"); got != "other" {
		t.Errorf("received %q, want the other entity's message", got)
	}
}

func TestReplacingRemindersIsLinear(t *testing.T) {
	m := newMailTest(t)
	measure := func(entity string, n int) int {
		var mail driver.Mail
		for i := range n {
			name := strconv.Itoa(i)
			mail.Cancels = append(mail.Cancels, name)
			mail.Outbox = append(mail.Outbox, driver.Message{Position: driver.Position{Due: 9}, Type: wallets.Type, Entity: entity, Reminder: name})
		}
		must(t, m.commit(entity, mail))
		return m.pages(func() { must(t, m.commit(entity, mail)) }, "inbox_messages")
	}
	if few, many := measure("a", 1200), measure("b", 12_000); many > 20*few {
		t.Errorf("replacing 1,200 reminders read %d pages, and 12,000 read %d", few, many)
	}
	if n := scalar[int](t, m.sql, `SELECT count(*) FROM inbox_messages`); n != 13_200 {
		t.Errorf("%d reminders are stored, want 13,200", n)
	}
}

func TestListReadsOnlyItsPage(t *testing.T) {
	m := newMailTest(t)
	execute(t, m.sql, `INSERT INTO state SELECT id, md5(i::text), 1, 1, 1, '' FROM shards, generate_series(1, 30000) i`)
	for _, statistics := range []string{`SELECT`, `ANALYZE state, shards`} {
		execute(t, m.sql, statistics)
		m.sql.Close(t.Context()) // reports its own reads
		m.sql = session(t, m.config)
		if n := m.pages(func() { must(t, errOf(m.List(t.Context(), owner.Shard, "", 10))) }, "state"); n > 40 {
			t.Errorf("after %s, a page of 10 entries read %d pages", statistics, n)
		}
	}
}

func TestRangesKeepEveryPendingID(t *testing.T) {
	random, s, pending := rand.New(rand.NewPCG(1, 1)), allIDs, []int64{}
	for id := int64(1); id < 300_000; id += 1 + random.Int64N(100) {
		pending = append(pending, id)
	}
	for range 200 {
		first := random.Int64N(300_000)
		pending = slices.DeleteFunc(pending, func(int64) bool { return random.IntN(50) == 0 })
		s = s.narrow(idRange{first, first + random.Int64N(300_000)}, pending)
		if lost := slices.IndexFunc(pending, func(id int64) bool { return !s.contains(id) }); lost >= 0 || len(s) > maxRanges {
			t.Fatalf("%d ranges, which lack the ID at index %d", len(s), lost)
		}
	}
}

// awaitStatistics waits for the statistics collector of PostgreSQL 14 and older, whose results may be 500 ms old.
func awaitStatistics(t testing.TB, conn *pgx.Conn) {
	execute(t, conn, `SELECT pg_sleep(0.6) WHERE current_setting('server_version_num')::int < 150000`)
}
