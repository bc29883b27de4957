package engine

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

func TestWhatACommandWrites(t *testing.T) {
	type written struct{ seq, events, snapshot, origin, prune int64 }
	nothing := func(*Tx) {}
	change := func(tx *Tx) { tx.image.state.(*tally).Sum++ }
	emit := func(tx *Tx) { tx.Emit(added{1}) }
	stored := func(o Options) Model { return Model{Options: o} }
	for _, c := range []struct {
		name    string
		model   Model
		from    position
		handler func(*Tx)
		want    written
	}{
		{"an unchanged state", stored(Options{}), position{seq: 4}, nothing, written{seq: 4}},
		{"a changed state", stored(Options{}), position{seq: 4}, change, written{seq: 5, snapshot: 5}},
		{"the first state after a purge", stored(Options{}), position{snapshot: 40}, change, written{seq: 41, snapshot: 41, origin: 40}},
		{"a change as an event", stored(Options{Changes: true}), position{seq: 38}, change, written{seq: 39, events: 1, snapshot: 39}},
		{"a change that deletes old ones", stored(Options{Changes: true}), position{seq: 39}, change, written{seq: 40, events: 1, snapshot: 40, prune: 20}},
		{"a deletion as an event", stored(Options{Changes: true}), position{seq: 4}, (*Tx).Delete, written{5, 1, 5, 5, 4}},
		{"an event", eventSourced(Options{SnapshotEvery: 5}), position{seq: 3}, emit, written{seq: 4, events: 1}},
		{"an event with a snapshot", eventSourced(Options{SnapshotEvery: 5, KeepEvents: 2}), position{seq: 4}, emit, written{seq: 5, events: 1, snapshot: 5, prune: 3}},
		{"no event, although a snapshot is due", eventSourced(Options{SnapshotEvery: 5}), position{seq: 9}, nothing, written{seq: 9}},
		{"a deletion of events", eventSourced(Options{}), position{seq: 4}, (*Tx).Delete, written{seq: 5, snapshot: 5, origin: 5, prune: 5}},
	} {
		m, im := compiled(t, c.model), image{state: new(tally), position: c.from}
		im.saved = string(recordOf(t, 0, "state", im.state).Data)
		tx := &Tx{model: m, image: &im, entity: new(Entity)}
		c.handler(tx)
		announced := tx.FinalSeq()
		if err := tx.finish(nil); err != nil || tx.err != nil {
			t.Fatalf("%s: %v, %v", c.name, err, tx.err)
		}
		got := written{seq: im.seq, events: int64(len(tx.write.Events)), prune: tx.write.Prune}
		if s := tx.write.Snapshot; s != nil {
			got.snapshot, got.origin = s.Seq, s.Origin
		}
		if got != c.want || announced != c.want.seq {
			t.Errorf("%s: got %+v after FinalSeq %d, want %+v", c.name, got, announced, c.want)
		}
	}
}

func TestACancelledReminderIsNotCommitted(t *testing.T) {
	for cancelled, want := range map[string][]string{"a": {"", "b"}, "other": {"", "a", "b"}, driver.AllReminders: {""}} {
		o := outbox{service: new(inbox.Service), reminders: map[string]int{"a": 1, "b": 2}}
		o.mail.Outbox = []driver.Message{{Type: "t"}, {Type: "t", Reminder: "a"}, {Type: "t", Reminder: "b"}}
		o.cancel(cancelled)
		if m, changed := o.reminder(cancelled); !changed || m.Reminder != "" {
			t.Errorf("reminder %q after its cancellation: %+v, changed %v", cancelled, m, changed)
		}
		var got []string
		for _, m := range o.close().Outbox {
			got = append(got, m.Reminder)
		}
		if !slices.Equal(got, want) {
			t.Errorf("after cancelling %q, the outbox has the reminders %q, want %q", cancelled, got, want)
		}
	}
}
