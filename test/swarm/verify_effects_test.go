package swarm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/entity"
)

// checkEffects checks each request's effects against the outcome that its client observe.
func (v *verifier) checkEffects() {
	for _, o := range v.ops {
		out := v.outcomes[o]
		why := fmt.Sprintf("a %s with the outcome %v (%v)", o.kind, out.is, out.err)
		if out.is == entity.Rejected && o.kind != "ticket" && o.kind != "book" {
			maybe := false
			if o.effect != nil {
				_, maybe = o.effect.rejected()
			}
			if !maybe || !errors.Is(out.err, errRefused) && !errors.Is(out.err, entity.ErrDuplicate) {
				v.failf("rejected: %s: %.300v", why, o)
			}
		}
		switch {
		case o.flow != nil:
			v.checkRun(o.flow, 1)
		case o.effect == nil:
		case o.kind == "send" || o.kind == "tell" && o.effect.txn && out.is == entity.Succeeded:
			v.delivered(o.effect, 1, why)
		case o.kind == "tell" && out.is != entity.NotHandled:
			if _, maybe := o.effect.rejected(); !v.mayLoseSend(o.effect.id, out.through.process) && !maybe && !o.effect.v2 && out.is == entity.Succeeded {
				v.expect(o.effect, 1, 1, why)
			} else {
				v.explainDeadLetters(o.effect)
				v.expect(o.effect, 0, 1, why)
			}
		case out.is == entity.Succeeded:
			v.expect(o.effect, 1, 1, why)
			if v.applied(o.effect.id) == 0 {
				v.failf("lost: %s", why)
			}
		case out.is == entity.Unknown:
			v.expect(o.effect, 0, 1, why)
		default:
			v.expect(o.effect, 0, 0, why)
		}
	}
	for at := range accounts {
		v.checkFailedTasks(idOf(at))
	}
	for _, l := range v.dead {
		if !v.explained[l.ID] {
			v.failf("dead letter: %s/%s after %d attempts: %s: %q", l.Type, l.Entity, l.Attempts, l.Error, l.Data)
		}
	}
	for entry := range v.where {
		if strings.HasPrefix(entry, "stray") {
			v.failf("result: %s", entry)
		}
	}
}

// checkObservations checks that clients were shown only committed entries.
func (v *verifier) checkObservations() {
	for _, s := range v.observations {
		if log := v.states[s.at].Log; s.pos > len(log) || s.pos > 0 && log[s.pos-1] != s.entry {
			v.failf("uncommitted: %s has shown %s as entry %d of a%d", s.by, s.entry, s.pos, s.at)
		}
	}
}

// expect checks how often an effect has taken effect, and then all that follows from it.
func (v *verifier) expect(a *effect, least, most int, why string) {
	n := v.applied(a.id)
	if always, _ := a.rejected(); always {
		least, most = 0, 0
	}
	if n < least {
		v.failf("lost: %s, %d times instead of %d: %.300v", why, n, least, a)
	} else if n > most {
		v.failf("extra: %s, %d times instead of %d: %.300v", why, n, most, a)
	}
	for _, e := range a.next {
		v.follow(a, e, n)
	}
}

// follow checks an edge of an effect that was applied n times.
func (v *verifier) follow(a *effect, e *edge, n int) {
	why := fmt.Sprintf("the %s of %s", e.via, a.id)
	least, most := n, n
	if c := e.canceller; c != nil && n == 1 && v.applied(c.id) == 1 && v.pos(c) > v.pos(a) {
		least = 0
		if v.applied(e.to.id) == 0 || v.pos(e.to) > v.pos(c) {
			v.count("cancellations")
			most, why = 0, why+" was cancelled"
		}
	}
	if e.to != nil && e.via != "join" && e.via != "call" {
		v.causes = append(v.causes, [2]*effect{a, e.to})
	}
	switch e.via {
	case "join":
		v.joined = append(v.joined, e.to)
		v.expect(e.to, n, n, why)
		return
	case "call": // it stays if its caller fails
		v.expect(e.to, n, 1, why)
		return
	case "send", "later":
		v.delivered(e.to, n, why)
		if e.via == "send" {
			v.sent = append(v.sent, sentMessage{a, e.to})
		}
		return
	case "timer":
		if !v.faultless() || len(v.faults) > 0 || v.on["passivate"] {
			least = 0
		}
	case "task":
		if e.job.effect != nil {
			v.expect(e.job.effect, min(least, v.applied(e.to.id)), n, "the call in "+why)
		}
	case "unawaited":
		if e.job.alwaysFails {
			v.failedTasks[idOf(a.at)] += n
		} else {
			v.expect(e.job.effect, n, n, "the call in "+why)
		}
	case "request":
		_, maybe := e.callee.rejected()
		failed := v.applied(e.to.id + "!")
		v.sent = append(v.sent, sentMessage{a, e.callee})
		if maybe && most == 0 {
			v.expect(e.callee, 0, n, "the callee of "+why)
		} else {
			v.expect(e.callee, n-failed, n-failed, "the callee of "+why)
		}
		if text := v.notes[e.to.id+"!"]; failed > 0 && (!maybe || !isPlanned(text)) {
			v.failf("result: %s has failed: %s", why, text)
		}
	case "run", "await":
		v.checkRun(e.flow, n)
	}
	if e.to == nil {
		return
	}
	v.checkResult(e, why)
	v.expect(e.to, least, most, why)
}

// checkResult checks that the result of a task or an awaited run is an error only as planned.
func (v *verifier) checkResult(e *edge, why string) {
	failures := v.applied(e.to.id + "!")
	switch {
	case e.via == "task" && e.job.alwaysFails:
		if failures != v.applied(e.to.id) {
			v.failf("result: %s has succeeded, although all its attempts fail", why)
		}
	case failures > 0 && (e.via == "task" || e.via == "await" && e.flow.control == ""):
		v.failf("result: %s has failed: %s", why, v.notes[e.to.id+"!"])
	}
}

// checkFailedTasks checks that an account has one dead letter for each of its unawaited tasks that has failed.
func (v *verifier) checkFailedTasks(id string) {
	found := 0
	for _, l := range v.dead {
		if l.Entity == id && bytes.Contains(l.Data, []byte("troupe.unawaited")) {
			v.explained[l.ID] = true
			found++
		}
	}
	if found != v.failedTasks[id] {
		v.failf("dead letter: %s has %d for its %d failed tasks", id, found, v.failedTasks[id])
	}
}

// delivered checks a durable message, which takes effect or becomes a dead letter.
func (v *verifier) delivered(a *effect, n int, why string) {
	_, maybe := a.rejected()
	dead := v.explainDeadLetters(a)
	v.expect(a, n-dead, n, why)
	if v.applied(a.id) == 0 && n > 0 && dead == 0 && maybe {
		v.failf("lost: %s is rejected without a dead letter: %.300v", why, a)
	}
}

// explainDeadLetters marks the dead letters that the plan allows an effect to have, and counts them.
func (v *verifier) explainDeadLetters(a *effect) (dead int) {
	_, maybe := a.rejected()
	for _, l := range v.dead {
		own := bytes.Contains(l.Data, []byte(a.id)) || bytes.Contains(l.Data, scrambled([]byte(a.id)))
		if maybe && own && isPlanned(l.Error) {
			v.explained[l.ID] = true
			dead++
		}
	}
	return dead
}

// isPlanned reports whether an error's text is that of a rejection that a plan can cause.
func isPlanned(text string) bool {
	return strings.Contains(text, "refused") || strings.Contains(text, "duplicate key")
}
