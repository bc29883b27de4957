package storetest

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type inboxTest struct {
	*journalTest
	limit driver.Backlog
}

func onInbox(f func(*inboxTest)) func(*testing.T, *world) {
	return onJournal(func(_ *testing.T, j *journalTest) {
		f(&inboxTest{j, driver.Backlog{Messages: 1000, Bytes: 1 << 30}})
	})
}

func message(entity, data string, due int64) driver.Message {
	return driver.Message{Position: driver.Position{Due: due}, Type: "t", Entity: entity, Sent: 7, Data: []byte(data)}
}

func reminder(name string, due int64) driver.Message {
	m := message("a", name, due)
	m.Reminder = name
	return m
}

func (j *inboxTest) enqueue(messages ...driver.Message) error {
	j.number++
	return j.Enqueue(wait(j.t), driver.MessageBatch{TypeID: j.ring, Writer: "w", Number: j.number, Limit: j.limit, Messages: messages})
}

// mail commits one event of entity "a" together with m.
func (j *inboxTest) mail(after int64, m driver.Mail) error {
	w := j.write("a", after, 1)
	w.Mail = m
	return j.commit(w)
}

// receive returns an entity's page at time 100.
func (j *inboxTest) receive(entity string) driver.MessagePage {
	pages, err := j.Receive(wait(j.t), j.ring, []string{"nobody", entity}, 100)
	j.equal(err, nil)
	j.equal(pages[0], driver.MessagePage{})
	return pages[1]
}

func (j *inboxTest) expect(entity, want string, next int64) []driver.Message {
	j.t.Helper()
	page := j.receive(entity)
	var got []string
	for _, m := range page.Messages {
		got = append(got, string(m.Data))
	}
	j.equal([]any{strings.Join(got, " "), page.Next}, []any{want, next})
	return page.Messages
}

func testEnqueue(j *inboxTest) {
	for range 2 {
		j.number = 0
		j.equal(j.enqueue(message("a", "later", 101), message("a", "due", 100), message("a", "1", 0), message("a", "2", 0)), nil)
	}
	var after driver.Position
	for _, m := range j.expect("a", "1 2 due", 101) {
		page, err := j.Pending(wait(j.t), "c", after, 100, 1)
		m.Data, after = nil, m.Position
		j.equal([]any{page, err}, []any{[]driver.Message{m}, nil})
	}
	for cluster, from := range map[string]driver.Position{"c": after, "other": {}} {
		page, err := j.Pending(wait(j.t), cluster, from, 100, 10)
		j.equal([]any{len(page), err}, []any{0, nil})
	}
	for _, id := range []string{"\x00\xff", `'"\{},$1`, "NULL", strings.Repeat("é", driver.MaxKey/2)} {
		m := message(id, id, 0)
		m.Key, m.ReplyTo, m.Metadata = id, `'"\`, "a=b"
		j.equal(j.enqueue(m), nil)
		got := j.expect(id, id, 0)[0]
		m.ID = got.ID
		j.equal(got, m)
	}
	j.equal(errors.Is(j.enqueue(message("", "x", 0)), store.ErrBadArgument), true)
}

func testBacklog(j *inboxTest) {
	j.limit = driver.Backlog{Messages: 2, Bytes: 5}
	j.equal(j.enqueue(message("a", "1", 0), message("b", "1234", 0)), nil)
	err := j.enqueue(message("a", "2", 0), message("a", "3", 0), message("a", "delayed", 9), message("b", "56", 0), message("c", "1", 0))
	refused, _ := errors.AsType[driver.Refusals](err)
	j.equal(len(refused) == 2 && errors.Is(refused[1], store.ErrBacklog) && errors.Is(refused[3], store.ErrBacklog), true)
	j.expect("c", "", 0)
}

// testBacklogWhileReceiving keeps two inboxes near their limits, which a cached count must not blur.
func testBacklogWhileReceiving(j *inboxTest) {
	j.limit = driver.Backlog{Messages: 60, Bytes: 150}
	random, stored, after := rand.New(rand.NewPCG(1, 1)), map[string][]string{}, int64(0)
	for step := range 150 {
		b := driver.MessageBatch{Limit: j.limit}
		for range 1 + random.IntN(8) {
			b.Messages = append(b.Messages, message([]string{"a", "a", "b"}[random.IntN(3)], strings.Repeat("x", random.IntN(6)), 0))
		}
		want := b.Admit(func(entity string) driver.Backlog {
			return driver.Backlog{Messages: len(stored[entity]), Bytes: len(strings.Join(stored[entity], ""))}
		})
		refused := func(err error) []int {
			r, _ := errors.AsType[driver.Refusals](err)
			j.equal(err == nil, len(r) == 0)
			return slices.Sorted(maps.Keys(r))
		}
		j.equal(refused(j.enqueue(b.Messages...)), refused(want))
		for i := 0; want == nil && i < len(b.Messages); i++ {
			stored[b.Messages[i].Entity] = append(stored[b.Messages[i].Entity], string(b.Messages[i].Data))
		}
		if step%4 != 3 {
			continue
		}
		page, err := j.Pending(wait(j.t), "c", driver.Position{}, 100, 1000)
		j.equal([]any{len(page), err}, []any{len(stored["a"]) + len(stored["b"]), nil})
		var mail driver.Mail
		all := j.expect("a", strings.Join(stored["a"], " "), 0)
		for _, m := range all[:min(len(all), random.IntN(12))] {
			mail.Acks, stored["a"] = append(mail.Acks, driver.Ack{Position: m.Position}), stored["a"][1:]
		}
		j.equal(j.mail(after, mail), nil)
		after++
		if len(stored["b"]) > 0 {
			j.equal(j.RecordFailure(wait(j.t), "c", j.receive("b").Messages[0], true, int64(step%8/4*200)), nil)
			stored["b"] = stored["b"][1:]
		}
	}
}

func testInboxPages(j *inboxTest) {
	large := message("b", strings.Repeat("x", driver.ReceiveBytes), 0)
	messages := []driver.Message{large, large, message("a", "due", 5)}
	for range driver.ReceiveMessages + 1 {
		messages = append(messages, message("a", "", 0))
	}
	j.equal(j.enqueue(messages...), nil)
	j.expect("a", strings.Repeat(" ", driver.ReceiveMessages)+"due", 1)
	j.expect("b", string(large.Data), 1)
}

func testMail(j *inboxTest) {
	j.equal(j.enqueue(message("a", "in", 0)), nil)
	ack := driver.Ack{Position: j.expect("a", "in", 0)[0].Position}
	mail := driver.Mail{Acks: []driver.Ack{ack}, Outbox: []driver.Message{message("b", "1", 0), message("b", "2", 0)}}
	j.equal(errors.Is(j.mail(5, mail), store.ErrConflict), true)
	j.equal(errors.Is(j.mail(0, driver.Mail{Acks: []driver.Ack{ack, ack}}), store.ErrNoMessage), true)
	j.expect("a", "in", 0)
	j.equal(j.mail(0, mail), nil)
	j.number--
	j.equal(j.mail(0, mail), nil) // the same batch
	j.equal(j.mail(1, mail), driver.Refusals{0: store.ErrNoMessage})
	j.expect("a", "", 0)
	j.expect("b", "1 2", 0)
	j.equal(j.mail(1, driver.Mail{}), nil) // the refused event was not stored
}

func testReminders(j *inboxTest) {
	j.equal(j.mail(0, driver.Mail{Outbox: []driver.Message{reminder("x", 1), reminder("y", 2), reminder("z", 3), message("a", "delayed", 4)}}), nil)
	again := []driver.Ack{{Position: j.expect("a", "x y z delayed", 0)[0].Position, Next: 50}}
	j.equal(j.mail(1, driver.Mail{Acks: again, Cancels: []string{"y", "z"}, Outbox: []driver.Message{reminder("y", 200)}}), nil)
	j.expect("a", "delayed x", 200)
	j.equal(errors.Is(j.mail(2, driver.Mail{Acks: again}), store.ErrNoMessage), true)
	j.equal(j.mail(2, driver.Mail{Cancels: []string{driver.AllReminders}}), nil)
	j.expect("a", "delayed", 0)
}

func testDeadLetters(j *inboxTest) {
	ctx := wait(j.t)
	j.equal(j.mail(0, driver.Mail{Outbox: []driver.Message{message("a", "1", 0), message("a", "2", 0), reminder("r", 9)}}), nil)
	all := j.expect("a", "1 2 r", 0)
	all[0].Attempts, all[0].Error = 3, "it's broken"
	j.equal(j.RecordFailure(ctx, "c", all[0], false, 0), nil)
	j.equal(j.expect("a", "1 2 r", 0), all)
	for range 2 {
		j.equal(j.RecordFailure(ctx, "c", all[0], true, 0), nil)
		j.equal(j.RecordFailure(ctx, "c", all[2], true, 300), nil)
	}
	j.expect("a", "2", 300)
	counts, err := j.CountDeadLetters(ctx, "c")
	j.equal([]any{counts, err}, []any{map[string]int{"t": 2}, nil})
	var id int64
	for i, want := range []driver.Message{all[0], all[2]} {
		page, err := j.DeadLetters(ctx, "c", id, 1)
		j.equal([]any{len(page), err}, []any{1, nil})
		id, want.ID = page[0].ID, page[0].ID
		j.equal(page[0], want)
		for attempt, cluster := range []string{"other", "c", "c"} {
			found, err := j.RemoveDeadLetter(ctx, cluster, id, i == 0, 8)
			j.equal([]any{found, err}, []any{attempt == 1, nil})
		}
	}
	j.equal(j.expect("a", "2 1", 300)[1].Attempts, 0)
}

func testEraseDeadLetters(j *inboxTest) {
	ctx := wait(j.t)
	const erased = "\xffa"
	for _, entity := range []string{erased, "b", erased, erased + "a"} {
		j.equal(j.enqueue(message(entity, "dead", 0)), nil)
		j.equal(j.RecordFailure(ctx, "c", j.expect(entity, "dead", 0)[0], true, 0), nil)
	}
	j.equal(j.enqueue(message(erased, "pending", 0)), nil)
	recipients := func() (all []string) {
		page, err := j.DeadLetters(ctx, "c", 0, 10)
		j.equal(err, nil)
		for _, m := range page {
			all = append(all, m.Entity)
		}
		return all
	}
	for _, other := range []driver.TypeID{{Cluster: "other", Type: "t"}, {Cluster: "c", Type: "other"}} {
		j.equal(j.EraseDeadLetters(ctx, other, erased), nil)
	}
	j.equal(len(recipients()), 4)
	for range 2 {
		j.equal(j.EraseDeadLetters(ctx, j.ring, erased), nil)
		j.equal(recipients(), []string{"b", erased + "a"})
	}
	counts, err := j.CountDeadLetters(ctx, "c")
	j.equal([]any{counts, err}, []any{map[string]int{"t": 2}, nil})
	j.expect(erased, "pending", 0)
}

func testRepeatedDeadLetters(j *inboxTest) {
	ctx := wait(j.t)
	repeating := func(entity, name, data string) driver.Message {
		m := message(entity, data, 9)
		m.Reminder, m.Repeat = name, "every 1s"
		return m
	}
	for i, m := range []driver.Message{
		reminder("r", 9), repeating("a", "r", "r"), repeating("b", "r", "r"), repeating("a", "other", "r"),
		repeating("a", "r", "changed"), repeating("a", "r", "r"), reminder("r", 9),
	} {
		j.equal(j.enqueue(m), nil)
		m = j.expect(m.Entity, string(m.Data), 0)[0]
		m.Error = strconv.Itoa(i)
		for range 2 { // a repeated call must not delete the letter of the first
			j.equal(j.RecordFailure(ctx, "c", m, true, 0), nil)
		}
	}
	letters, err := j.DeadLetters(ctx, "c", 0, 10)
	var kept string
	for _, l := range letters {
		kept += l.Error
	}
	j.equal([]any{kept, err}, []any{"023456", nil})
}

func testRetryReminder(j *inboxTest) {
	const distant = 1 << 57
	ctx := wait(j.t)
	j.equal(j.mail(0, driver.Mail{Cancels: []string{"r"}, Outbox: []driver.Message{reminder("r", 9)}}), nil)
	for _, due := range []int64{50, 0} {
		m := j.expect("a", "r", 0)[0]
		j.equal(j.RecordFailure(ctx, "c", m, true, distant), nil)
		_, err := j.Pending(ctx, "c", driver.Position{}, 100, 10) // a store may remember that nothing is due
		letters, failed := j.DeadLetters(ctx, "c", 0, 10)
		j.equal([]any{len(letters), err, failed}, []any{1, nil, nil})
		retry := func(letter int64, want bool) {
			found, err := j.RetryReminder(ctx, "c", letter, m, due)
			j.equal([]any{found, err}, []any{want, nil})
		}
		retry(letters[0].ID, false)
		m.Due, m.Error = distant, "note"
		retry(letters[0].ID+1, false)
		j.expect("a", "", distant)
		retry(letters[0].ID, true)
		retry(letters[0].ID, false)
		if due != 0 {
			got := j.expect("a", "r", 0)[0]
			j.equal([]any{got.Due, got.Reminder, got.Error}, []any{due, "r", "note"})
		}
	}
	j.expect("a", "", 0)
}
