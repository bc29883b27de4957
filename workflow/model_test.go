//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

var (
	modelSeeds     = flag.Int("seeds", tier.Size(2, 20), "the number of generated workflows in TestAgainstModel")
	modelFirstSeed = flag.Int("first-seed", 0, "the first seed of TestAgainstModel")
)

// TestAgainstModel runs generated workflows on a cluster, with signals, cancellations, retries, restarts,
// deletions, crashes and rollbacks. All that their code sees, and the minute in which it does, must be as in the
// reference model. Odd seeds use a store that saves no requests, and replay after each step. No run may diverge.
// Each seed runs with requests, with direct calls, and with a random mix.
func TestAgainstModel(t *testing.T) {
	for seed := *modelFirstSeed; seed < *modelFirstSeed+*modelSeeds; seed++ {
		for _, calls := range directtest.Forced() {
			t.Run(strconv.Itoa(seed)+"/"+string(calls), func(t *testing.T) {
				script := newModelScript(uint64(seed))
				synctest.Test(t, func(t *testing.T) {
					m := startModelWorld(t, script, seed%2 == 1, calls)
					for _, a := range script.actions {
						time.Sleep(m.until(a.minute))
						m.act(a)
					}
					time.Sleep(m.until(script.minute + 1))
					m.compare()
				})
			})
		}
	}
}

// modelLogLevel is above that of all records. A function's logger has it enabled except in a replay.
const modelLogLevel = slog.LevelError + 1

var modelLimit = entity.NewLimit("model", entity.Total(1))

type modelNode struct {
	root, children *workflow.Runs[modelInput, string]
	stocks         *entity.Client[Stock]
	relays         *entity.Client[int]
}

type modelRelayed struct {
	Run         string
	Kind, Value int
}

// A modelWorld plays a script on a cluster.
type modelWorld struct {
	t        *testing.T
	script   *modelScript
	cluster  *troupetest.Cluster[modelNode]
	began    time.Time
	deployed atomic.Int64
	// hasMarker means that a restart has dropped a step with an unknown outcome. Later replays then check that
	// step with the earlier results, also after the run has got new ones.
	hasMarker atomic.Bool

	children *workflow.Workflow[modelInput, string]
	signals  []*workflow.Signal[int]
	relay    entity.Op[int, modelRelayed, entity.None]
	accepted map[string][]int // by run

	mu     sync.Mutex
	facts  map[string]string
	keys   map[string]string // idempotency keys by step
	owners map[string]string // and the reverse
}

func startModelWorld(t *testing.T, s *modelScript, plain bool, calls directtest.Mode) *modelWorld {
	m := &modelWorld{t: t, script: s, accepted: map[string][]int{}, facts: map[string]string{}, keys: map[string]string{}, owners: map[string]string{}}
	m.deployed.Store(int64(s.firstVersion))
	for i := range modelSignals {
		m.signals = append(m.signals, workflow.NewSignal[int](fmt.Sprint("signal", i)))
	}
	m.children = workflow.New("child", m.run)
	root, relays := workflow.New("root", m.run), entity.Stored[int]("relay")
	m.relay = entity.Method(relays, "relay", func(_ *int, c entity.Ctx, r modelRelayed) (entity.None, error) {
		to := m.children
		if r.Run == "root" {
			to = root
		}
		return entity.None{}, m.signals[r.Kind].Send(c, to.On(c), r.Run, r.Value)
	})
	var db store.Store = store.NewMemory()
	if plain {
		db = plainStore{store.NewMemory()}
	}
	m.cluster = troupetest.New(t, s.nodes, func(n *troupe.Node) (app modelNode, _ error) {
		calls.Set(n)
		var errs [6]error
		version, few := workflow.Version(int(m.deployed.Load())), entity.Sharding{Shards: s.nodes}
		app.stocks, errs[0] = Stocks.Join(n, few)
		app.children, errs[1] = workflow.New("child", m.run, version).Join(n, few)
		app.root, errs[2] = workflow.New("root", m.run, version, workflow.Deadline(time.Duration(s.deadline)*time.Minute)).Join(n, few)
		app.relays, errs[3] = relays.Join(n, few)
		errs[4], errs[5] = modelLimit.Join(n, few), words.Join(n, few)
		return app, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) {
		c.Store, c.Roundtrip = db, plain
		c.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: modelLogLevel}))
	})
	m.began = time.Now()
	check(m.runs("root").Start(t.Context(), "root", modelInput{Program: s.root}))
	return m
}

func (m *modelWorld) run(w workflow.Ctx, in modelInput) (string, error) {
	note := func(key, value string) {
		// A restarted run first replays the results that it had before, to find the steps that had begun.
		replaying := !w.Log().Enabled(context.Background(), modelLogLevel)
		expected := m.script.facts[key] == modelFact(value, m.minute())
		if expected || !replaying || !m.seenOnlyBeforeRestart(key, value) {
			m.note(key, value)
		}
	}
	result, next, err := playModel(engineBranch{m, w, m.minute()}, note, m.script.programs, w.ID(), in)
	if next != nil {
		return "", workflow.Continue(w, *next)
	}
	return result, err
}

func (m *modelWorld) minute() int { return int(time.Since(m.began) / time.Minute) }

func (m *modelWorld) until(minute int) time.Duration {
	return time.Until(m.began.Add(time.Duration(minute) * time.Minute))
}

func (m *modelWorld) runs(id string) *workflow.Runs[modelInput, string] {
	if id == "root" {
		return m.cluster.App(0).root
	}
	return m.cluster.App(0).children
}

// note keeps the minute in which something was first seen. A replay must see the same.
func (m *modelWorld) note(key, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if first, seen := m.facts[key]; !seen {
		m.facts[key] = modelFact(value, m.minute())
	} else if !strings.HasPrefix(first, value+" @") {
		m.t.Errorf("%s was %s, and in a replay %s", key, first, modelFact(value, m.minute()))
	}
}

// seenOnlyBeforeRestart reports whether the key had this value in an earlier life of its run, and a replay may
// still get that.
func (m *modelWorld) seenOnlyBeforeRestart(key, value string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	hadValue := func(earlier string) bool { return strings.HasPrefix(m.facts[earlier], value+" @") }
	mayBeReplayed := m.facts[key] == "" || m.hasMarker.Load()
	return mayBeReplayed && slices.ContainsFunc(earlierKeys(key), hadValue)
}

func (m *modelWorld) checkKey(step, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	owner := cmp.Or(m.owners[key], step)
	if cmp.Or(m.keys[step], key) != key || owner != step && !m.script.mayShareKey(owner, step) {
		m.t.Errorf("%s has the idempotency key %s; it had %q, and that key was used by %q", step, key, m.keys[step], m.owners[key])
	}
	m.keys[step], m.owners[key] = key, step
}

func (m *modelWorld) act(a modelAction) {
	ctx, runs, node := m.t.Context(), m.runs(a.run), a.minute%m.script.nodes
	var err error
	switch a.kind {
	case "deploy":
		m.deploy(a.version)
		return
	case "crash":
		m.cluster.Kill(node)
		err = m.cluster.Restart(node)
	case "restart":
		err = m.cluster.Restart(node)
	case "cancel":
		err = runs.Cancel(ctx, a.run)
	case "terminate":
		err = runs.Terminate(ctx, a.run, "")
	case "delete":
		err = runs.Delete(ctx, a.run)
	case "start":
		err = runs.Start(ctx, a.run, modelInput{Program: m.script.root})
	case "rewind":
		_, err = runs.Restart(ctx, a.run, a.options...)
		// The model keeps the key of a step in doubt. The caller must say so, but only after a compensation.
		if a.followsCompensation && strings.Contains(fmt.Sprint(err), "NewKeys") {
			_, err = runs.Restart(ctx, a.run, append(slices.Clip(a.options), workflow.NewKeys())...)
		}
		if err == nil && strings.Contains(string(ok(runs.Export(ctx, a.run))), "troupe.former ") {
			m.hasMarker.Store(true)
		}
	case "retry":
		err = runs.Retry(ctx, a.run)
	case "wake":
		err = m.wake(ctx, a.run)
	default:
		err = m.send(ctx, a)
	}
	m.note(a.String(), modelClass(err))
}

func (m *modelWorld) deploy(version int) {
	var leaving sync.WaitGroup
	for i := range m.script.nodes {
		leaving.Go(func() { _ = m.cluster.Leave(i) }) // the last ones have nobody to hand over to
	}
	leaving.Wait()
	m.deployed.Store(int64(version))
	for i := range m.script.nodes {
		check(m.cluster.Restart(i))
	}
}

// wake returns an error that says why the run does not execute, if its status shows a reason.
func (m *modelWorld) wake(ctx context.Context, id string) error {
	err := m.runs(id).Wake(ctx, id)
	switch run := ok(m.runs(id).Status(ctx, id)); {
	case run.Status == workflow.Stalled:
		return errors.New("stalled")
	case strings.Contains(run.Error, "it has version 2"):
		return errors.New("paused")
	}
	return err
}

func (m *modelWorld) send(ctx context.Context, a modelAction) (err error) {
	runs, accepted := m.runs(a.run), a.kind != "repeat"
	if a.kind == "keyed" || a.kind == "repeat" {
		ctx = entity.WithKey(ctx, fmt.Sprint("signal ", a.signal.value))
	}
	if a.kind == "method" {
		accepted = !ok(runs.Status(ctx, a.run)).Status.Finished()
		_, err = m.relay(ctx, m.cluster.App(0).relays, "relay", modelRelayed{a.run, a.signal.kind, a.signal.value})
	} else if a.kind == "send or start" {
		err = m.signals[a.signal.kind].SendOrStart(ctx, runs, a.run, modelInput{Program: m.script.root}, a.signal.value)
	} else {
		err = m.signals[a.signal.kind].Send(ctx, runs, a.run, a.signal.value)
	}
	if accepted && err == nil {
		m.accepted[a.run] = append(m.accepted[a.run], a.signal.value)
	}
	return err
}

func (m *modelWorld) compare() {
	t, s := m.t, m.script
	m.mu.Lock()
	facts := maps.Clone(m.facts)
	m.mu.Unlock()
	for _, r := range s.runs {
		if got := m.outcome(r, facts); got != r.outcome() {
			t.Errorf("run %s is %s; want %s", r.id, got, r.outcome())
		}
		m.checkStream(r)
	}
	for key, want := range s.calls {
		if got := ok(Reserve(t.Context(), m.cluster.App(0).stocks, key, 0)); got != want {
			t.Errorf("call %s was applied %d times, want %d", key, got, want)
		}
	}
	if !maps.Equal(facts, s.facts) || t.Failed() {
		t.Errorf("on %d nodes, with a deadline of %d:\n%s", s.nodes, s.deadline, s.timeline(facts))
	}
}

// checkStream checks that a run's stream has the chunk of each step that has succeeded, and none of a step that
// was dropped or of an earlier run.
func (m *modelWorld) checkStream(r *refRun) {
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
	defer cancel()
	chunks := map[string]string{}
	for c, err := range words.Read(ctx, m.runs(r.id), r.id, 0) {
		if err != nil { // the run has not ended, or was deleted
			break
		}
		chunks[c.Step] += c.Value
		if c.Reset {
			delete(chunks, c.Step)
		}
	}
	written := slices.Collect(maps.Values(chunks))
	for _, key := range written {
		if _, begun := r.chunks[key]; !begun {
			m.t.Errorf("the stream of %s has %q", r.id, key)
		}
	}
	for key, succeeded := range r.chunks {
		if succeeded && !slices.Contains(written, key) {
			m.t.Errorf("the stream of %s lacks %q", r.id, key)
		}
	}
}

func (m *modelWorld) outcome(r *refRun, facts map[string]string) string {
	id := r.id
	d, err := m.runs(id).Inspect(m.t.Context(), id)
	if err != nil {
		return err.Error()
	}
	untaken := make([]int, len(d.Signals))
	for i, s := range d.Signals {
		check(wire.CBOR.Decode(s.Value.Data, &untaken[i]))
	}
	equal(m.t, d.Divergence, "")
	equal(m.t, d.Untaken, len(untaken))
	m.checkSignals(r, d.Status, untaken, facts)
	if !d.Status.Finished() {
		return modelOutcome(d.Status, "", nil, untaken)
	}
	result, err := m.runs(id).Result(m.t.Context(), id)
	return modelOutcome(d.Status, result, err, untaken)
}

// checkSignals checks, without the model, that each accepted signal was taken once or is shown as untaken.
func (m *modelWorld) checkSignals(r *refRun, status workflow.Status, untaken []int, facts map[string]string) {
	id := r.id
	for _, value := range m.accepted[id] {
		if value < r.born || r.retaken[value] { // the signal of an earlier run, or one that a restart has given back
			continue
		}
		places, passedOver := 0, false
		for key, fact := range facts {
			switch {
			case !strings.HasPrefix(fact, fmt.Sprint("signal ", value, " @")):
			case facts[key+" offered"] != "" && facts[key+" read"] == "":
				passedOver = true
			default:
				places++
			}
		}
		if slices.Contains(untaken, value) {
			places++
		}
		// A future that Select has passed over gives its signal back only when the function returns.
		held := places == 0 && passedOver && (status == workflow.Terminated || !status.Finished())
		if places != 1 && !held {
			m.t.Errorf("signal %d to %s was taken or shown as untaken %d times", value, id, places)
		}
	}
}

// timeline lists the model's facts by minute, and marks those that the engine has seen differently.
func (s *modelScript) timeline(got map[string]string) string {
	var lines []string
	add := func(fact, text string) {
		lines = append(lines, fmt.Sprintf("%3s %s", fact[strings.LastIndex(fact, "@")+1:], text))
	}
	for key, want := range s.facts {
		if got[key] == want {
			add(want, key+": "+want)
		} else {
			add(want, fmt.Sprintf("WRONG %s: %q, want %q", key, got[key], want))
		}
	}
	for key, fact := range got {
		if s.facts[key] == "" {
			add(fact, fmt.Sprintf("WRONG %s: %q, want nothing", key, fact))
		}
	}
	for _, a := range s.actions {
		if a.kind == "deploy" {
			add(modelFact("", a.minute), fmt.Sprint("deploy version ", a.version))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
