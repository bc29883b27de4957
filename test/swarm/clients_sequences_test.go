package swarm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

const (
	sink = "sink" // the tally and the probe to which a tally passes messages on
	echo = "'"    // follows the entry of such a message

	// broken is a tally whose first message panics in all its attempts, and holds up the others meanwhile.
	broken          = "broken"
	defaultAttempts = 10
)

// formsOf lists the ways in which each kind of sequence sends; a surge prefers the first. A keyed form is retried through all nodes.
var formsOf = map[string][]string{
	"probe":     {"send", "send", "send", "call"},
	"plain":     {"send", "send", "send", "send", "call", "keyed call"},
	"calls":     {"call", "call", "call", "request", "request", "undone step"},
	"txn":       {"send", "call", "transaction"},
	"keyed":     {"keyed call", "keyed call", "keyed durable call"},
	"durable":   {"durable send", "keyed durable send"},
	"http":      {"keyed request", "keyed request of a caller"},
	"relayed":   {"send", "send", "call"},
	"reminded":  {"send", "send", "call"},
	"forwarded": {"durable send"},
	"rejected":  {"durable send"},
	"requested": {"durable send"},
	"refused":   {"keyed call", "keyed call", "keyed durable call", "keyed request"},
}

// A sequence is one client's numbered messages to one entity. It sends one at a time.
type sequence struct {
	name, kind, to string
	node           int
	takes          time.Duration // each of its methods, so that a mailbox has a backlog
	random         *rand.Rand
	hurry          chan struct{}
	sent           []*numbered
}

// A numbered is a message of a sequence, with what its client has learned.
type numbered struct {
	Mark
	number  int
	sentAt  time.Time
	form    string
	through *process // for the first attempt
	outcome entity.Outcome

	// The simulation's mutex guards these.
	replies  []int // the positions that its attempts have returned
	rerouted bool  // an attempt went through another process
}

// addSequences gives every node plain traffic to both types, and adds some sequences of the other kinds.
func (p *plan) addSequences() {
	add := func(kind string, node int) {
		if kind == "relayed" && p.on["tight"] { // only a durable message waits for room in the next inbox
			kind = "forwarded"
		}
		name := fmt.Sprint("s", len(p.sequences))
		p.sequences = append(p.sequences, &sequence{
			name: name, kind: kind, to: pick(p.random, "n0", "n0", "n1"), node: node, hurry: make(chan struct{}, 1),
			takes: pick(p.random, 0, 0, time.Millisecond, 30*time.Millisecond), random: rand.New(rand.NewPCG(p.seed, p.random.Uint64())),
		})
	}
	for node := range p.nodes {
		add("probe", node)
		add("plain", node)
		add(pick(p.random, "txn", "keyed", "durable", "durable", "http", "relayed", "reminded", "rejected", "requested", "requested", "refused"), node)
	}
	for node := 0; node < p.nodes && !p.graceful(); node++ { // only these have no key, since Send makes one up
		add("calls", node)
	}
	if p.on[long] && p.on["flaky"] {
		add("rejected", 0)
		p.sequences[len(p.sequences)-1].to = broken
	}
}

// hurrySequences makes every sequence send at once, so that a fault or a step of a move meets messages on their way.
func (sim *simulation) hurrySequences() {
	for _, s := range sim.sequences {
		select {
		case s.hurry <- struct{}{}:
		default:
		}
	}
}

// beginSurge makes sequences send without waiting for replies, and their methods slow. Their backlog then
// outlasts the time that a moving shard gets to work it off.
func (sim *simulation) beginSurge() {
	sim.locked(func() { sim.until["surge"] = time.Now().Add(3 * time.Second) })
}

func (sim *simulation) surging() (surging bool) {
	sim.locked(func() { surging = time.Now().Before(sim.until["surge"]) })
	return surging
}

func (sim *simulation) runSequence(s *sequence, clients *sync.WaitGroup) {
	for time.Since(sim.began) < loadDuration+2*time.Second {
		for range 1 + s.random.IntN(4) {
			sim.sendNext(s, clients)
		}
		hurry := s.hurry
		if budget := 20 + 4*int(time.Since(sim.began).Seconds()); len(s.sent) > budget {
			hurry = nil
		}
		select {
		case <-hurry:
		case <-time.After(time.Duration(s.random.Int64N(int64(3 * time.Second)))):
		}
	}
	// A few more messages meet the later stages of a long fault, and its end.
	pause := max(10*time.Second, sim.faultsEnd()/8)
	for time.Since(sim.began) < sim.faultsEnd() {
		time.Sleep(min(pause, sim.faultsEnd()-time.Since(sim.began)))
		sim.sendNext(s, clients)
	}
}

func (sim *simulation) sendNext(s *sequence, clients *sync.WaitGroup) {
	m, node := &numbered{number: len(s.sent), form: pick(s.random, formsOf[s.kind]...)}, s.node
	if sim.surging() && s.random.IntN(4) > 0 {
		m.form = formsOf[s.kind][0]
	}
	m.Mark = Mark{Entry: fmt.Sprintf("%s#%d;", s.name, m.number), Takes: s.takes, Kind: s.kind}
	if s.kind == "durable" { // its order holds across nodes, and through a method's outage
		node = s.random.IntN(sim.nodes)
		m.Kind = pick(s.random, "", "", "", "", "", "", "", "failsOnce")
	}
	a, timeout := sim.runningNode(node, false), pick(s.random, 300*time.Millisecond, 2*time.Second, 20*time.Second)
	m.sentAt, m.through, s.sent = time.Now(), a.process, append(s.sent, m)
	attempt := func(ctx context.Context, a *app) error { return a.attempt(ctx, s, m) }
	if !m.keyed() {
		ctx, cancel := context.WithTimeout(sim.ctx, timeout)
		defer cancel()
		m.outcome = entity.OutcomeOf(attempt(ctx, a))
		return
	}
	if s.kind != "plain" { // a duplicate races the original, follows its commit closely, or comes as late as after all faults
		other, delay := s.random.IntN(sim.nodes), pick(s.random, 0, 0, 2*time.Millisecond, time.Second, 10*time.Second, sim.faultsEnd()-time.Since(sim.began))
		clients.Go(func() {
			time.Sleep(delay)
			_ = sim.retry(other, timeout, false, attempt) // attempt reports a rejection
		})
	}
	m.outcome = entity.OutcomeOf(sim.retry(a.index, timeout, false, attempt))
}

func (m *numbered) keyed() bool { return strings.HasPrefix(m.form, "keyed") }

// attempt sends a message once.
func (a *app) attempt(ctx context.Context, s *sequence, m *numbered) (err error) {
	method, client, pos := a.mark, a.tallies, 0
	if s.kind == "probe" {
		method, client = a.notice, a.probes
	}
	keyed := entity.WithKey(ctx, m.Entry)
	switch m.form {
	case "send":
		err = method.Tell(ctx, client, s.to, m.Mark)
	case "transaction":
		pos, err = a.markInTxn(ctx, client, s.to, m.Mark)
	case "call":
		pos, err = method(ctx, client, s.to, m.Mark)
	case "keyed call":
		pos, err = method(keyed, client, s.to, m.Mark)
	case "keyed durable call":
		pos, err = method.CallDurable(keyed, client, s.to, m.Mark)
	case "durable send":
		err = method.SendDurable(ctx, client, s.to, m.Mark)
	case "keyed durable send":
		err = method.SendDurable(keyed, client, s.to, m.Mark)
	case "undone step":
		pos, err = a.markAndUndo(ctx, s, m)
	default:
		pos, err = a.post(ctx, s, m)
	}
	a.logf("%s: %s to %s through %d: %d, %v", m.Entry, m.form, s.to, a.index, pos, err)
	switch {
	case s.kind == "refused" && errors.Is(err, errRefused) && entity.OutcomeOf(err) == entity.Rejected: // an error after the deadline is temporary
		a.note("refused "+m.Entry, "seen")
	case s.kind == "refused" && err == nil:
		a.failf("key: the %s of %s has succeeded after a rejection with the same key", m.form, m.Entry)
	case entity.OutcomeOf(err) == entity.Rejected:
		a.failf("rejected: the %s of %s: %v", m.form, m.Entry, err)
	}
	a.checkCommitted("a reply", s.to, pos)
	a.locked(func() {
		m.rerouted = m.rerouted || a.process != m.through
		if pos > 0 {
			m.replies = append(m.replies, pos)
		}
	})
	return err
}

// post sends a message through a gateway. Odd nodes get the key in quotes, and two callers use the same keys.
func (a *app) post(ctx context.Context, s *sequence, m *numbered) (pos int, err error) {
	api, key := a.anonymous, m.Entry
	if m.form == "keyed request of a caller" {
		api, key = a.authenticated, fmt.Sprint(s.name, "-", m.number/2)
	}
	if a.index%2 == 1 {
		key = strconv.Quote(key)
	}
	body, _ := json.Marshal(m.Mark)
	r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, "/tallies/"+s.to, bytes.NewReader(body)), httptest.NewRecorder()
	r.Header = http.Header{"Idempotency-Key": {key}, "User": {fmt.Sprint("user", m.number%2)}}
	if !m.keyed() {
		r.Header.Del("Idempotency-Key")
	}
	api.ServeHTTP(w, r)
	switch {
	case w.Code == http.StatusServiceUnavailable:
		return 0, fmt.Errorf("%w: %s", errNotHandled, w.Body)
	case ctx.Err() != nil, w.Code >= http.StatusInternalServerError, w.Code == http.StatusTooManyRequests:
		return 0, fmt.Errorf("%w: %d %s", store.ErrUnknown, w.Code, w.Body)
	case w.Code != http.StatusOK:
		return 0, fmt.Errorf("%w: %d %s", errRefused, w.Code, w.Body)
	}
	err = json.Unmarshal(w.Body.Bytes(), &pos)
	return pos, err
}
