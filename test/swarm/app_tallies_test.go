package swarm

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// A tally is a durable log. A probe is an in-memory entity, whose log the simulation keeps.
const tallyType, probeType = "tally", "probe"

// A Tally is the state of both.
type Tally struct{ Entries []string }

// A Mark asks for an entry in a log.
type Mark struct {
	Entry string
	Takes time.Duration `json:",omitempty"`
	Kind  string        `json:",omitempty"` // of its sequence, if the method must do more
	From  string        `json:",omitempty"` // the tally that has passed it on
	Pos   int           `json:",omitempty"` // in the log of that tally
}

type talliesAPI struct {
	tallyType, probeType            *entity.Type[Tally]
	tallies, probes                 *entity.Client[Tally]
	mark, markInTxn, notice, recall entity.Op[Tally, Mark, int]
	marks                           entity.ViewOp[Tally, entity.None, []string]
	answered                        entity.Op[Tally, entity.Result[int], int]
	anonymous, authenticated        *gateway.API
	undoRuns                        *workflow.Runs[UndoInput, int]
}

func (a *app) joinTallies() error {
	var options []entity.Option
	_, durable := a.shardings()
	if a.on["tight"] {
		options, durable.Buffer = append(options, entity.Backlog(4)), 16
	}
	a.probeType, a.tallyType = entity.InMemory[Tally](probeType), entity.Stored[Tally](tallyType, options...)
	if a.options.sourcedTallies {
		apply := func(t *Tally, e any) { t.Entries = append(t.Entries, e.(Change).Entry) }
		// Neither version can read the other's snapshots, so a deployment causes whole replays, and snapshots after them.
		options = append(options, entity.StateName(fmt.Sprint("tally", a.version)), entity.SnapshotEvery(20))
		a.tallyType = entity.EventSourced(tallyType, apply, append(options, entity.Event[Change]("change"))...)
	}
	a.mark, a.markInTxn = entity.Method(a.tallyType, "mark", a.addMark), entity.Transaction(a.tallyType, "txn", a.addMark)
	a.recall, a.notice = entity.Method(a.tallyType, "recall", a.checkEcho), entity.Method(a.probeType, "notice", a.noticeMark)
	a.answered = entity.Method(a.tallyType, "answered", a.logAnswer)
	a.marks = entity.View(a.tallyType, "marks", func(t *Tally, _ entity.None) ([]string, error) { return t.Entries, nil })

	inMemory := durable
	if a.options.atMostOnce {
		inMemory.Delivery = shard.AtMostOnce
	}
	var probeErr, tallyErr error
	a.probes, probeErr = a.probeType.Join(a.node, inMemory)
	a.tallies, tallyErr = a.tallyType.Join(a.node, durable)
	if err := errors.Join(probeErr, tallyErr); err != nil {
		return err
	}
	a.anonymous = gateway.New(gateway.AllowAll)
	a.authenticated = gateway.Authenticated(func(r *http.Request, _ gateway.Call) (Guest, error) {
		return Guest(r.Header.Get("User")), a.misbehave(r.Context(), authenticator)
	})
	gateway.Post(a.anonymous, "/tallies/{id}", a.tallies, a.mark)
	gateway.Post(a.authenticated, "/tallies/{id}", a.tallies, a.mark)
	return a.joinUndos()
}

func (a *app) takeTime(m Mark) {
	a.waitWhileFrozen()
	if a.surging() {
		m.Takes += 150 * time.Millisecond
	}
	time.Sleep(m.Takes)
}

// addMark returns the position of the new entry.
func (a *app) addMark(t *Tally, c entity.Ctx, m Mark) (pos int, err error) {
	a.takeTime(m)
	if a.options.sourcedTallies {
		c.Emit(Change{Entry: m.Entry})
	} else {
		t.Entries = append(t.Entries, m.Entry)
	}
	if err := a.misbehave(c, tallyMethod); err != nil {
		return 0, err
	}
	a.checkCommitted("a durable message", m.From, m.Pos)
	pos, id := len(t.Entries), c.ID()
	passed := Mark{Entry: m.Entry + echo, From: id, Pos: pos}
	switch m.Kind {
	case "relayed", "forwarded":
		c.AfterCommit(func(ctx context.Context) {
			a.checkCommitted("an after-commit effect", id, pos)
			_ = a.misbehave(ctx, afterCommit) // an effect has no result
		})
		err = errors.Join(a.mark.Send(c, a.tallyType.On(c), sink, passed), a.notice.Send(c, a.probeType.On(c), sink, passed))
	case "reminded":
		err = a.mark.SendDurable(c, a.tallyType.On(c), id, passed)
		if pos%3 == 0 { // fewer than messages, so that a page can have the reminder without its message
			a.remindOfEcho(c, passed)
		}
	case "requested":
		entity.Request(c, a.mark, sink, passed, a.answered)
	case "refused": // it would succeed if it ran again after a client has seen the rejection
		a.locked(func() {
			if a.notes["refused "+m.Entry] == "" {
				err = errRefused
			}
		})
	case "rejected":
		err = a.rejectUntilMended(id, m)
	case "failsOnce":
		if first := a.firstTime(m.Entry); first {
			err = fmt.Errorf("%w: planned", entity.ErrTemporary)
		}
	}
	return pos, err
}

func (a *app) rejectUntilMended(id string, m Mark) error {
	if a.mended.Load() {
		return nil
	}
	if id == broken && strings.HasSuffix(m.Entry, "#0;") {
		panic("a planned panic")
	}
	return errRefused
}

// logAnswer logs the result of a request, which is the position of the request's entry in the sink.
func (a *app) logAnswer(t *Tally, c entity.Ctx, r entity.Result[int]) (int, error) {
	if r.Err != nil {
		a.failf("result: a request of %s has failed: %v", c.ID(), r.Err)
	}
	return a.addMark(t, c, Mark{Entry: answerEntry(r.Value), From: sink, Pos: r.Value})
}

func answerEntry(pos int) string { return fmt.Sprint("answer ", pos) }

// remindOfEcho sets a reminder, and notes its due time if the method's message is stored before then.
func (a *app) remindOfEcho(c entity.Ctx, m Mark) {
	due := time.Now().Add(4 * time.Millisecond)
	a.recall.Remind(c, m.Entry, deliver.At(due), m)
	c.AfterCommit(func(context.Context) {
		if time.Now().Before(due) {
			a.note(m.Entry, due.Format(time.RFC3339Nano))
		}
	})
}

// checkEcho is a reminder. It must run after the message that was stored before it was due.
func (a *app) checkEcho(t *Tally, _ entity.Ctx, m Mark) (int, error) {
	var mustFollow bool
	a.locked(func() {
		due, err := time.Parse(time.RFC3339Nano, a.notes[m.Entry])
		mustFollow = err == nil && !a.mayOvertake(due)
	})
	if mustFollow && !slices.Contains(t.Entries, m.Entry) && !a.outdated(m.From, len(t.Entries)) {
		a.failf("order: a reminder has overtaken the message %s", m.Entry)
	}
	return 0, nil
}

// mayOvertake reports whether failing messages may have delayed a tally's reminder for as long as the guarantee "Reminders" allows.
// The delay before their next attempt counts too. The caller holds the mutex.
func (a *app) mayOvertake(due time.Time) bool {
	const allRetries, longestDelay = 51 * time.Second, 30 * time.Second
	earliest := due.Add(allRetries - longestDelay)
	return time.Now().After(earliest) && slices.ContainsFunc(a.callbackFaults, func(f callbackFault) bool {
		return f.callback == tallyMethod && f.defect != isSlow && f.until.After(earliest)
	})
}

// outdated reports whether the database has more entries of a tally, as it may while a former owner still runs.
func (a *app) outdated(id string, entries int) (outdated bool) {
	a.locked(func() { outdated = a.heads[[2]string{tallyType, id}] > int64(entries) })
	return outdated
}

func (a *app) noticeMark(_ *Tally, c entity.Ctx, m Mark) (int, error) {
	a.checkCommitted("a plain message", m.From, m.Pos)
	a.logf("probe %s on node %d: %s", c.ID(), a.index, m.Entry)
	a.locked(func() {
		a.noticed[c.ID()] = append(a.noticed[c.ID()], m.Entry)
		a.handlings[m.Entry] = append(a.handlings[m.Entry], handling{node: a.index, at: time.Now()})
	})
	a.takeTime(m)
	return 0, nil
}
