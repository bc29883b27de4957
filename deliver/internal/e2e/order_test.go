//go:build full || acceptance

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// oneRetry is the sum of the delays between a message's ten attempts.
const oneRetry = 51100 * time.Millisecond

// alarm makes "set" set a reminder, and the texts that start with "bad" fail. It returns the times
// of the reminder's runs, from the call of alarm.
func (a *app) alarm(nodes int, when deliver.Schedule, fail func(entity.Ctx) error) <-chan time.Duration {
	var began time.Time
	rings := make(chan time.Duration, 1000)
	a.remind(when, func() error { rings <- time.Since(began); return nil })
	other := a.on
	a.on = func(c entity.Ctx, text string) error {
		if strings.HasPrefix(text, "bad") {
			return fail(c)
		} else if strings.HasPrefix(text, "slow") {
			time.Sleep(200 * time.Millisecond)
		}
		return other(c, text)
	}
	a.start(nodes)
	a.lines("a")
	began = time.Now()
	a.send("a", "set")
	return rings
}

func failTemporarily(entity.Ctx) error { return entity.ErrTemporary }

func numbered(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprint(prefix, i))
	}
	return texts
}

func (a *app) ringsBy(rings <-chan time.Duration, limit time.Duration) {
	a.t.Helper()
	if at := <-rings; at > limit {
		a.t.Errorf("the reminder ran after %v, want at most %v", at, limit)
	}
}

func TestFailingMessagesDelayAReminderByOneMessagesRetries(t *testing.T) {
	const due = 10 * time.Second
	for name, c := range map[string]struct {
		messages int
		delayed  bool
		fail     func(entity.Ctx) error
		limit    time.Duration
	}{
		"twenty":                     {20, false, failTemporarily, oneRetry},
		"more than one read":         {300, false, failTemporarily, oneRetry},
		"delayed":                    {20, true, failTemporarily, oneRetry},
		"more delayed than one read": {300, true, failTemporarily, oneRetry},
		"panics":                     {20, false, func(entity.Ctx) error { panic("bad") }, oneRetry},
		"timeouts":                   {20, false, func(c entity.Ctx) error { <-c.Done(); return c.Err() }, oneRetry + 11*entity.DefaultTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				rings := a.alarm(1, deliver.After(due), c.fail)
				for _, text := range numbered("bad", c.messages) {
					if c.delayed {
						a.is(a.add.SendAt(a.t.Context(), a.App(0), "a", time.Now().Add(time.Second), text), nil)
					} else {
						a.send("a", text)
					}
				}
				a.ringsBy(rings, due+c.limit)
				a.equal(len(a.deadLetters()), 1)
			}, entity.Attempts(10))
		})
	}
}

func TestMessagesThatAReminderPassesKeepTheirRetriesAndOrder(t *testing.T) {
	inBubble(t, func(a *app) {
		var attempts atomic.Int64
		var recovered atomic.Bool
		rings := a.alarm(2, deliver.Every(10*time.Second), func(entity.Ctx) error {
			if recovered.Load() {
				return nil
			}
			attempts.Add(1)
			return entity.ErrTemporary
		})
		texts := append(numbered("bad", 20), "good")
		a.send("a", texts...)
		time.Sleep(5*oneRetry + 20*time.Second)
		a.equal([]any{len(a.deadLetters()), attempts.Load()}, "[5 58]")
		recovered.Store(true)
		time.Sleep(time.Minute)
		for last := time.Duration(0); last < 5*oneRetry; {
			at := <-rings
			if at-last > 10*time.Second+oneRetry {
				t.Errorf("the reminder ran at %v and then at %v", last, at)
			}
			last = at
		}
		a.equal(slices.DeleteFunc(a.lines("a")[1:], func(s string) bool { return s == "ring" }), texts[5:])
	}, entity.Attempts(10))
}

func TestAReminderKeepsItsWaitOverAMove(t *testing.T) {
	for _, fault := range []string{"leave", "kill"} {
		t.Run(fault, func(t *testing.T) {
			inBubble(t, func(a *app) {
				rings := a.alarm(2, deliver.After(30*time.Second), failTemporarily)
				a.send("a", numbered("bad", 20)...)
				time.Sleep(oneRetry + 2*time.Second) // the second message is failing
				if fault == "leave" {
					a.is(a.Leave(a.owner("a")), nil)
				} else {
					a.restartAll(0)
				}
				a.ringsBy(rings, 30*time.Second+oneRetry+10*time.Second)
			}, entity.Attempts(10))
		})
	}
}

func TestReminderDoesNotOvertakeEarlierMessages(t *testing.T) {
	for name, c := range map[string]struct {
		due   time.Duration
		texts []string
		down  time.Duration // how long the cluster is down after the sends
	}{
		"more than one read":           {due: 10 * time.Second, texts: numbered("slow", 600)},
		"behind a failing one":         {due: time.Second, texts: []string{"bad", "good"}},
		"between failing ones":         {due: time.Second, texts: []string{"bad", "good", "bad", "bad"}},
		"due late in the second":       {due: oneRetry + 10*time.Second, texts: []string{"bad", "bad", "good"}},
		"a failing one and a backlog":  {due: time.Second, texts: append([]string{"bad"}, numbered("slow", 600)...)},
		"overdue after a long restart": {due: time.Second, texts: []string{"bad", "good"}, down: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a *app) {
				rings := a.alarm(1, deliver.After(c.due), failTemporarily)
				a.send("a", c.texts...)
				if c.down > 0 {
					a.restartAll(c.down)
				}
				<-rings
				time.Sleep(time.Minute)
				healthy := slices.DeleteFunc(slices.Clone(c.texts), func(s string) bool { return s == "bad" })
				a.equal(slices.Index(a.lines("a"), "ring"), 1+len(healthy))
			}, entity.Attempts(10))
		})
	}
}

func TestLaterMessagesDoNotStarveAReminder(t *testing.T) {
	inBubble(t, func(a *app) {
		rings := a.alarm(1, deliver.After(time.Second), failTemporarily)
		a.send("a", numbered("slow", 10)...)
		time.Sleep(1100 * time.Millisecond)
		a.send("a", numbered("slow", 600)...)
		a.ringsBy(rings, time.Minute) // one read of 256
	})
}

// The retry delays have a jitter in nanoseconds. If the inbox woke a fraction too early, it would spin, and virtual time would stop.
func TestVirtualTimeAdvancesAfterAReminderOvertakesAFailingMessage(t *testing.T) {
	inBubble(t, func(a *app) {
		a.failFor(30*time.Minute, func() error { return errOutage })
		a.Cluster = troupetest.New(a.t, 1, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n) },
			func(_ int, c *troupe.Config) { c.Store = store.NewMemory() }) // its reads take no time
		a.send("a", "set")
		a.send("a", "bad")
		time.Sleep(31 * time.Minute)
		a.equal(strings.Join(a.lines("a"), " "), "set ring bad")
	})
}
