package storetest

import (
	"errors"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func testEmptyInbox(x transactionTest) {
	if !optional[driver.InboxChecker](x.journalTest).ChecksInboxes() {
		x.t.Skip("the wrapped store is no driver.InboxChecker")
	}
	sender := x.write("sender", 0, 1)
	sender.Mail.Outbox = []driver.Message{message("waits", "immediate", 0), message("reads", "immediate", 0), message("later", "scheduled", 1)}
	x.equal(x.commit(sender), nil)
	toItself := x.write("sends", 0, 1)
	toItself.Mail.Outbox = []driver.Message{message("sends", "of the same commit", 0)}
	for _, c := range []struct {
		name    string
		write   driver.Write
		refused bool
	}{
		{"an immediate message", x.write("waits", 0, 1), true},
		{"an immediate message, and a write that changes nothing", x.write("reads", 0, 0), true},
		{"a scheduled message", x.write("later", 0, 1), false},
		{"a message for the same ID of another type", x.other.write("waits", 0, 1), false},
		{"a message of the same commit", toItself, false},
	} {
		c.write.EmptyInbox = true
		err := x.commitAll(c.name, x.other.write(c.name, 0, 1), c.write)
		refusals, _ := errors.AsType[driver.Refusals](err)
		aborted := len(refusals) == 1 && errors.Is(refusals[1], store.ErrAborted)
		if c.refused && !aborted || !c.refused && err != nil {
			x.t.Errorf("EmptyInbox with %s: %v; want a refusal: %v", c.name, err, c.refused)
		}
		x.equal(x.heads(c.name)[1] == 0, c.refused)
	}
	x.equal(x.commitAll("unchecked", x.other.write("beside", 0, 1), x.write("waits", 0, 1)), nil)
}
