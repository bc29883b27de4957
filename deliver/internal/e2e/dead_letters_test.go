package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
)

func (s *slowStore) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	time.Sleep(s.removeTime)
	found, err := s.Faulty.RemoveDeadLetter(ctx, cluster, id, retry, now)
	if s.removals.Add(-1) == 0 {
		return false, store.ErrUnknown
	}
	return found, err
}

// withDeadReminder runs f once the reminder of entity "a" has failed, and would now succeed.
func withDeadReminder(t *testing.T, s deliver.Schedule, f func(a *app, letter int64)) {
	inBubble(t, func(a *app) {
		var mended atomic.Bool
		a.on = func(c entity.Ctx, text string) error {
			switch text {
			case "place":
				a.add.Remind(c, "unpaid", s, "lapse")
			case "ensure":
				a.add.EnsureReminder(c, "unpaid", s, "lapse")
			case "pay":
				c.CancelReminder("unpaid")
			case "delete":
				c.Delete()
			case "lapse":
				if !mended.Swap(true) {
					return entity.Error("bug")
				}
			}
			return nil
		}
		a.start(1)
		a.send("a", "place")
		time.Sleep(61 * time.Second)
		a.equal(a.deadLetters()[0].Error, "bug")
		f(a, a.deadLetters()[0].ID)
		a.equal(a.deadLetters(), "[]")
	})
}

func TestACancelledReminderIsNotRetried(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, s := range []deliver.Schedule{deliver.After(time.Minute), deliver.Every(time.Minute)} {
		for change, want := range map[string]string{"pay": "[place pay]", "place": "[place place]", "delete": "[]", "": "[place]"} {
			for _, retryFirst := range []bool{false, true} {
				withDeadReminder(t, s, func(a *app, letter int64) {
					if retryFirst {
						a.is(deliver.Retry(a.t.Context(), a.Node(0), letter), nil)
					}
					if change == "" {
						a.is(deliver.CancelReminder(a.t.Context(), a.Node(0), "notes", "a", "unpaid"), nil)
					} else {
						a.send("a", change)
					}
					time.Sleep(time.Second)
					if !retryFirst {
						a.api("PUT /dead-letters?type=notes operation=Retry&dryRun=true", `"done":0,"cancelled":1`)
						a.is(deliver.Retry(a.t.Context(), a.Node(0), letter), deliver.ErrNoReminder)
					}
					time.Sleep(5 * time.Second)
					a.equal(a.lines("a"), want)
				})
			}
		}
	}
}

func TestARetriedReminderRunsOnceAndKeepsItsSchedule(t *testing.T) {
	withDeadReminder(t, deliver.After(time.Minute), func(a *app, _ int64) {
		a.restartAll(time.Second)
		a.api("PUT /dead-letters?error=bug operation=Retry", `"done":1`)
		time.Sleep(2 * time.Minute)
		a.equal([]any{a.lines("a"), a.stored()}, "[[place lapse] 0]")
	})
	withDeadReminder(t, deliver.Every(time.Minute), func(a *app, letter int64) {
		before := a.api("GET /reminders?type=notes&id=a", "^200")
		a.is(deliver.Retry(a.t.Context(), a.Node(0), letter), nil)
		time.Sleep(5 * time.Second)
		a.equal(a.lines("a"), "[place lapse]")
		a.equal(string(a.api("GET /reminders?type=notes&id=a", "^200")), string(before))
	})
	withDeadReminder(t, deliver.After(time.Minute), func(a *app, letter int64) {
		a.send("a", "ensure")
		time.Sleep(61 * time.Second)
		a.api(fmt.Sprintf("PUT /dead-letters/%d operation=Retry", letter), `^409.*cancelled or replaced`)
		a.equal(a.lines("a"), "[place ensure lapse]")
	})
	for left, s := range []deliver.Schedule{deliver.After(time.Minute), deliver.Every(time.Minute)} {
		withDeadReminder(t, s, func(a *app, letter int64) {
			a.is(deliver.Discard(a.t.Context(), a.Node(0), letter), nil)
			a.equal(a.stored(), left)
		})
	}
}

// changeAll follows the pages of a bulk operation, and returns its count.
func (a *app) changeAll(query, form string) (done int) {
	for after, until := 0, 0; ; {
		var part struct{ Done, Next, Until int }
		a.is(json.Unmarshal(a.api(fmt.Sprintf("PUT /dead-letters?%s&after=%d&until=%d %s", query, after, until, form), "^200"), &part), nil)
		done, after, until = done+part.Done, part.Next, part.Until
		if after == 0 {
			return done
		}
	}
}

func TestDeadLettersAreRetriedInBulkInOrder(t *testing.T) {
	inBubble(t, func(a *app) {
		a.db.removeTime = 30 * time.Millisecond
		a.failFor(time.Minute, func() error { return entity.Error("closed") })
		a.start(1)
		var sent []string
		for i := range 100 {
			sent = append(sent, fmt.Sprint(i))
		}
		for _, id := range []string{"a", "b", "c"} {
			a.send(id, sent...)
		}
		time.Sleep(5 * time.Second)
		for _, query := range []string{"", "id=a", "type=notes&id=", "type=notes&entity=a", "type=notes&dryRun=true", "type=notes&id=%zz", "type=notes&until=x"} {
			a.api("PUT /dead-letters?"+query+" operation=Discard", "^400")
		}
		a.api("PUT /dead-letters?type=notes operation=Discard&dryrun=true", "^400")
		for query, want := range map[string]int{"type=notes": 300, "type=note": 0, "type=notes&id=b": 100, "error=los": 300, "error=open": 0} {
			a.equal(a.changeAll(query, "operation=Discard&dryRun=true"), want)
		}
		a.equal(a.changeAll("type=notes", "operation=Retry"), 300) // it ends, although each fails again
		time.Sleep(time.Minute)
		a.equal(a.changeAll("type=notes&id=c", "operation=Discard"), 100)
		a.db.removals.Store(20)
		a.api("PUT /dead-letters?type=notes operation=Retry", "^503.*repeat")
		a.restartAll(time.Second)
		a.changeAll("type=notes", "operation=Retry")
		time.Sleep(time.Minute)
		a.equal([]any{a.lines("a"), a.lines("b"), a.lines("c"), a.deadLetters()}, []any{sent, sent, "[]", "[]"})
	})
}

func TestABulkChangeAfterAnEmptyPreviewChangesNothing(t *testing.T) {
	inBubble(t, func(a *app) {
		a.failFor(time.Minute, func() error { return entity.Error("closed") })
		a.start(1)
		var preview struct{ Until int }
		a.is(json.Unmarshal(a.api("PUT /dead-letters?type=notes operation=Discard&dryRun=true", "^200"), &preview), nil)
		a.send("a", "unseen")
		time.Sleep(time.Second)
		a.api(fmt.Sprintf("PUT /dead-letters?type=notes&until=%d operation=Discard", preview.Until), "^200")
		a.equal(len(a.deadLetters()), 1)
	})
}
