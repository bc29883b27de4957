package swarm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/driver"
)

// positions has the places of each entry in a log, counted from 1.
type positions map[string][]int

func positionsIn(log []string) positions {
	all := positions{}
	for i, entry := range log {
		all[entry] = append(all[entry], i+1)
	}
	return all
}

func (v *verifier) logOf(typ, id string) (log []string) {
	if typ == probeType {
		v.locked(func() { log = slices.Clone(v.noticed[id]) })
		return log
	}
	v.mustAnswer(id, func(ctx context.Context) (err error) {
		log, err = v.app.marks(ctx, v.app.tallies, id, entity.None{})
		return err
	})
	return log
}

// retryRejected removes the cause of the tallies' dead letters, and has an operator retry them in bulk.
func (v *verifier) retryRejected() {
	v.mended.Store(true)
	if !slices.ContainsFunc(v.sequences, func(s *sequence) bool { return s.kind == "rejected" }) {
		return
	}
	time.Sleep(time.Until(v.db.Disarm()))
	api, err := manage.Handler(v.app.node, manage.Options{Token: token, OpenReads: true})
	if err != nil {
		v.failf("operator: %v", err)
		return
	}
	v.checkCausesOfRejected()
	w := v.retryInBulk(api, "")
	handled := v.await(settleTimeout, time.Second, func() bool {
		return len(v.rows(func(m driver.Message) bool { return m.Type == tallyType })) == 0
	})
	if w.Code != http.StatusOK || !handled {
		v.failf("stuck: after a bulk retry with the answer %d %s; %s", w.Code, w.Body, v.why())
	}
}

// retryInBulk follows the cursor of each response, and returns the last one.
func (v *verifier) retryInBulk(api http.Handler, cursor string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(v.ctx, http.MethodPut, "http://localhost/dead-letters?type="+tallyType+cursor, strings.NewReader("operation=Retry"))
	r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/x-www-form-urlencoded"}}
	w := httptest.NewRecorder()
	api.ServeHTTP(w, r)
	var progress struct{ Next, Until int64 }
	if err := json.Unmarshal(w.Body.Bytes(), &progress); err != nil || progress.Next == 0 {
		return w
	}
	return v.retryInBulk(api, fmt.Sprintf("&after=%d&until=%d", progress.Next, progress.Until))
}

var takenForPoison = regexp.MustCompile(`process crashed|hosts? .*lost|lost .*host`)

// checkCausesOfRejected allows one cause besides the planned ones: a message is taken for poison if three hosts of
// its own entity have failed while it waited.
func (v *verifier) checkCausesOfRejected() {
	for _, l := range v.deadLetters() {
		isSuspect := v.hostsLost(l) >= 3 && takenForPoison.MatchString(l.Error)
		isExhausted := l.Entity == broken && l.Attempts >= defaultAttempts && strings.Contains(l.Error, "a planned panic")
		if l.Type == tallyType && l.Error != errRefused.Error() && !isSuspect && !isExhausted {
			v.failf("lost: a message to %s is a dead letter after %d attempts: %s", l.Entity, l.Attempts, l.Error)
		}
	}
}

// checkSequences gives plain messages time to arrive, since the store does not show that they are on their way.
func (v *verifier) checkSequences() {
	for _, s := range v.sequences {
		var problem string
		v.await(settleTimeout, time.Second, func() bool {
			problem = v.problemOf(s)
			return !strings.HasPrefix(problem, "lost")
		})
		if problem != "" {
			v.failf("%s, in a %s sequence to %s", problem, s.kind, s.to)
			return
		}
		v.locked(func() { v.counts["numbered messages"] += len(s.sent) })
	}
}

func (v *verifier) problemOf(s *sequence) (problem string) {
	typ := tallyType
	if s.kind == "probe" {
		typ = probeType
	}
	log := v.logOf(typ, s.to)
	at := positionsIn(log)
	for _, m := range s.sent {
		problem = cmp.Or(problem, v.problemOfMessage(s, m, at[m.Entry]))
	}
	own := slices.DeleteFunc(slices.Clone(log), func(e string) bool { return !s.has(e) || strings.HasSuffix(e, echo) })
	switch s.kind {
	case "relayed", "forwarded":
		problem = cmp.Or(problem, problemOfEchoes(own, s.echoesIn(v.logOf(tallyType, sink))), v.problemOfPlainEchoes(own, s.echoesIn(v.logOf(probeType, sink))))
	case "requested":
		callee := v.logOf(tallyType, sink)
		problem = cmp.Or(problem, problemOfEchoes(own, s.echoesIn(callee)), s.problemOfAnswers(callee, at))
	case "reminded":
		problem = cmp.Or(problem, problemOfEchoes(own, s.echoesIn(log)))
	}
	return cmp.Or(problem, v.problemOfOrder(s, at))
}

// problemOfMessage checks how often a message was handled, and its replies.
func (v *verifier) problemOfMessage(s *sequence, m *numbered, at []int) string {
	var kind string
	switch {
	case len(at) > 1 && !v.mayRepeat(s, m):
		kind = "twice"
	case len(at) > 0 && (m.outcome == entity.NotHandled || m.outcome == entity.Rejected):
		kind = "outcome"
	case len(at) == 0 && m.outcome == entity.Succeeded && !v.mayBeLost(s, m):
		kind = "lost"
	case slices.ContainsFunc(m.replies, func(pos int) bool { return !slices.Contains(at, pos) }):
		kind = "reply"
	default:
		return ""
	}
	return fmt.Sprintf("%s: the %s of %s through node %d is at %v, with the outcome %v and the replies %v", kind, m.form, m.Entry, m.through.index, at, m.outcome, m.replies)
}

// mayRepeat reports whether a probe may have handled a message again. That needs a failure of its sender, or of
// one of the two hosts, before the repeat.
func (v *verifier) mayRepeat(s *sequence, m *numbered) bool {
	if s.kind != "probe" || v.options.atMostOnce {
		return false
	}
	var all []handling
	v.locked(func() { all = v.handlings[m.Entry] })
	for i, again := range all[1:] {
		if !v.failedIn(period{m.sentAt, again.at}, network|database, m.through.index, all[i].node, again.node) {
			return false
		}
	}
	return true
}

// mayBeLost reports whether an accepted message falls under an exception of at-least-once delivery.
func (v *verifier) mayBeLost(s *sequence, m *numbered) bool {
	if m.form != "send" {
		return false
	}
	isAtMostOnce := s.kind == "probe" && v.options.atMostOnce
	return v.mayLoseSend(m.Entry, m.through) || isAtMostOnce && v.failedIn(period{m.sentAt, m.sentAt.Add(aftermath)}, network|database)
}

// mayLoseSend reports whether a plain message was reported as dropped, or has lost its sender. A sender that
// leaves gracefully passes its messages on, so their loss needs a failure from then on.
func (v *verifier) mayLoseSend(text string, sender *process) bool {
	var reported bool
	var ended time.Time
	v.locked(func() {
		ended = sender.ended
		reported = slices.ContainsFunc(v.dropped, func(arg []byte) bool {
			return bytes.Contains(arg, []byte(text)) || bytes.Contains(arg, scrambled([]byte(text)))
		})
	})
	return reported && !v.faultless() || !ended.IsZero() && v.failedIn(since(ended), anyLayer)
}

// problemOfOrder checks that accepted messages were first handled in the order sent. Plain messages
// keep it only within one process.
func (v *verifier) problemOfOrder(s *sequence, at positions) string {
	plain, latest := slices.Contains(formsOf[s.kind], "send"), map[*process]*numbered{}
	for _, m := range s.sent {
		if m.outcome != entity.Succeeded || len(at[m.Entry]) == 0 || plain && m.rerouted {
			continue
		}
		if s.kind == "probe" && v.options.atMostOnce && v.failedIn(period{m.sentAt, m.sentAt.Add(aftermath)}, network|database) {
			continue
		}
		var sender *process
		if plain {
			sender = m.through
		}
		before := latest[sender]
		if before != nil && at[before.Entry][0] > at[m.Entry][0] {
			return fmt.Sprintf("order: the %s of %s has overtaken the %s of %s", m.form, m.Entry, before.form, before.Entry)
		}
		latest[sender] = m
	}
	return ""
}

func (s *sequence) has(entry string) bool { return strings.HasPrefix(entry, s.name+"#") }

// echoesIn returns the messages of the sequence that a tally has passed on to a log.
func (s *sequence) echoesIn(log []string) (all []string) {
	for _, entry := range log {
		if original, ok := strings.CutSuffix(entry, echo); ok && s.has(entry) {
			all = append(all, original)
		}
	}
	return all
}

// problemOfEchoes checks that an entity's durable messages arrive once, in the order of its commits.
func problemOfEchoes(sent, got []string) string {
	switch {
	case slices.Equal(sent, got):
		return ""
	case len(got) < len(sent):
		return fmt.Sprintf("lost: a tally has sent %v, of which %v have arrived", sent, got)
	}
	return fmt.Sprintf("order: a tally has sent %v, and %v have arrived", sent, got)
}

// problemOfAnswers checks that the sender has got one answer to each request of the sequence in the callee's log.
func (s *sequence) problemOfAnswers(callee []string, sender positions) string {
	for i, entry := range callee {
		if answers := len(sender[answerEntry(i+1)]); s.has(entry) && answers != 1 {
			return fmt.Sprintf("result: the request %s has %d answers", entry, answers)
		}
	}
	return ""
}

// problemOfPlainEchoes checks that only committed methods have sent plain messages, and that none is lost without a failure.
func (v *verifier) problemOfPlainEchoes(sent, got []string) string {
	for _, entry := range got {
		if !slices.Contains(sent, entry) {
			return fmt.Sprintf("uncommitted: a probe has got %s from a method that has not committed", entry)
		}
	}
	if !v.faultless() {
		return ""
	}
	return problemOfEchoes(slices.Sorted(slices.Values(sent)), slices.Sorted(slices.Values(got)))
}
