package storetest

import (
	"strings"

	"github.com/troupe-go/troupe/store/driver"
)

// testReminderEdits tests driver.Inbox.
func testReminderEdits(j *inboxTest) {
	db := j.Store
	ctx := wait(j.t)
	data := func(page []driver.Message, err error) (all []string) {
		j.equal(err, nil)
		for _, m := range page {
			all = append(all, string(m.Data[:1]))
		}
		return all
	}
	j.equal(j.enqueue(message("a", "m", 0), message("b", strings.Repeat("L", driver.PageBytes), 25)), nil)
	j.equal(j.mail(0, driver.Mail{Cancels: []string{"y", "x", "Z"}, Outbox: []driver.Message{reminder("y", 10), reminder("x", 20), reminder("Z", 30)}}), nil)
	j.equal(data(db.Reminders(ctx, j.ring, "a", "", 10)), []string{"Z", "x", "y"})
	j.equal(data(db.Reminders(ctx, j.ring, "a", "x", 1)), []string{"x"})
	j.equal(data(db.Reminders(ctx, j.ring, "b", "", 10)), []string(nil))

	all, err := db.Messages(ctx, j.ring.Cluster, driver.Position{}, 10)
	j.equal(data(all, err), []string{"m", "y", "x", "L"})
	j.equal(data(db.Messages(ctx, j.ring.Cluster, all[0].Position, 2)), []string{"y", "x"})
	j.equal(data(db.Messages(ctx, j.ring.Cluster, all[3].Position, 10)), []string{"Z"})

	failed := all[1]
	failed.Attempts, failed.Error = 2, "no"
	j.equal(db.PostponeReminder(ctx, j.ring.Cluster, failed, 40), nil)
	j.equal(db.PostponeReminder(ctx, j.ring.Cluster, failed, 50), nil) // no longer at that position
	failed.Due = 40
	j.equal(j.receive("a").Messages[3], failed)

	for _, want := range []bool{true, false} {
		found, err := db.DeleteReminder(ctx, j.ring, "a", "x")
		j.equal([]any{found, err}, []any{want, nil})
	}
	j.equal(data(j.receive("a").Messages, nil), []string{"m", "Z", "y"})
}
