package prometheus_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/manage/prometheus"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/topic"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var (
	jobs = entity.Stored[int]("job")
	run  = entity.Method(jobs, "run", func(n *int, _ entity.Ctx, d time.Duration) (int, error) {
		if d < 0 {
			panic("poison")
		}
		time.Sleep(d)
		*n++
		return *n, nil
	})
	fetch   = entity.NewTask[bool, int]("fetch", entity.Timeout(time.Hour))
	fetched = entity.Method(jobs, "fetched", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	start   = entity.Method(jobs, "start", func(_ *int, c entity.Ctx, fail bool) (entity.TaskID, error) {
		return entity.Start(c, fetch, fail, fetched), nil
	})
)

func failOrWait(ctx context.Context, fail bool) (int, error) {
	if !fail {
		<-ctx.Done()
	}
	return 0, io.ErrUnexpectedEOF
}

type node struct {
	jobs    *entity.Client[int]
	metrics http.Handler
	imports *workflow.Runs[string, int]
}

func (n node) scrape(t testing.TB) string {
	w := httptest.NewRecorder()
	n.metrics.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	return w.Body.String()
}

type cluster struct {
	*troupetest.Cluster[node]
	db    *drillStore
	fixed *atomic.Bool // a run with the input "stall" no longer does
}

// A drillStore has the faults of a shared database. It rejects the writes of entity "locked".
type drillStore struct {
	*storetest.Faulty
	driver.Witness
	restored    atomic.Bool
	oldest      atomic.Pointer[driver.OldTransaction]
	oldestFails atomic.Bool
}

func (s *drillStore) Commit(ctx context.Context, b driver.Batch) error {
	if slices.ContainsFunc(b.Writes, func(w driver.Write) bool { return w.Entity == "locked" }) {
		return fmt.Errorf("%w: lock timeout", store.ErrUnknown)
	}
	return s.Faulty.Commit(ctx, b)
}

func (s *drillStore) LastBatch(ctx context.Context, writer string) (int64, error) {
	if s.restored.Load() {
		return 0, nil
	}
	return s.Witness.LastBatch(ctx, writer)
}

func (s *drillStore) OldestTransaction(context.Context) (driver.OldTransaction, error) {
	if s.oldestFails.Load() {
		return driver.OldTransaction{}, context.DeadlineExceeded
	}
	return *cmp.Or(s.oldest.Load(), &driver.OldTransaction{}), nil
}

func newCluster(t *testing.T, size int) cluster {
	t.Cleanup(func() { time.Sleep(2 * time.Hour) }) // lets handlers end
	memory := store.NewMemory()
	db := &drillStore{Faulty: storetest.NewFaulty(memory), Witness: memory}
	fixed := new(atomic.Bool)
	imports := workflow.New("import", func(w workflow.Ctx, input string) (int, error) {
		switch {
		case input == "stall" && !fixed.Load():
			panic("no such column")
		case input == "fail":
			return 0, io.ErrUnexpectedEOF
		case input == "sleep":
			return 0, workflow.Sleep(w, "pause", time.Hour)
		}
		return 0, nil
	})
	return cluster{troupetest.New(t, size, func(n *troupe.Node) (node, error) {
		if err := fetch.Join(n, failOrWait); err != nil {
			return node{}, err
		}
		runs, err := imports.Join(n, entity.Sharding{Shards: 2})
		if err != nil {
			return node{}, err
		}
		client, err := jobs.Join(n, entity.Sharding{Shards: 10})
		return node{client, prometheus.Handler(n), runs}, err
	}, func(_ int, c *troupe.Config) { c.Store = db }), db, fixed}
}

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), tier.Program(t, "promtool"), args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}

func TestTaskValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		for _, fail := range []bool{false, false, true} {
			_, _ = start(t.Context(), c.App(0).jobs, "a", fail)
		}
		go func() {
			for _, err := range c.App(0).jobs.Heads(t.Context(), "a", 0) {
				if err != nil {
					return
				}
			}
		}()
		time.Sleep(4 * time.Second)
		text := c.App(0).scrape(t)
		for _, want := range []string{
			`tasks{state="running",task="fetch"} 2`, `tasks{state="failing",task="fetch"} 1`, `task_attempts_total{result="failed",task="fetch"} 3`,
			`waits{kind="task"} 1`, `waits{kind="running"} 1`, `watches{type="job"} 1`,
		} {
			if !strings.Contains(text, "troupe_"+want+"\n") {
				t.Errorf("missing %s", want)
			}
		}
	})
}

func TestValues(t *testing.T) {
	var text string
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.App(0)
		prices, _ := topic.Open[int](c.Node(0), "prices")
		_ = prices.Publish(1)
		for _, d := range []time.Duration{2 * time.Millisecond, -1, time.Second, time.Hour, 0} {
			_ = run.Tell(t.Context(), n.jobs, "secret-id", d)
			time.Sleep(10 * time.Second)
		}
		_ = run.SendDurable(t.Context(), n.jobs, "secret-id", 0)
		time.Sleep(20 * time.Second)
		text = n.scrape(t)
	})
	for _, want := range []string{
		`drops_total{layer="topic",reason="no_subscribers",type=""} 1`,
		`members_by_release{release="` + release.Current + `"} 1`,
		`members{status="Up"} 1`, `shards{type="job"} 1`, `entities{type="job"} 1`, `mailbox_messages{type="job"} 2`,
		`handler_duration_seconds_bucket{type="job",le="0.0025"} 2`, `handler_duration_seconds_count{type="job"} 3`,
		`handler_failures_total{type="job"} 1`, `commit_duration_seconds_count{type="job"} 2`, `inbox_oldest_age_seconds{type="job"} 20`,
	} {
		if !strings.Contains(text, "\ntroupe_"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if t.Failed() || strings.Contains(text, "secret-id") {
		t.Fatal(text)
	}
	t.Run("format", func(t *testing.T) { promtool(t, text, "check", "metrics") })
}

func TestSharedDatabaseFaultsAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.db.oldest.Store(&driver.OldTransaction{Name: "pg_dump", Began: time.Now()})
		_ = run.Tell(t.Context(), c.App(0).jobs, "locked", 0)
		time.Sleep(40 * time.Second)
		text := c.App(0).scrape(t) + c.Node(0).Why().String()
		for _, want := range []string{
			`troupe_blocked_commit_seconds{entity="locked",error="store: outcome unknown: lock timeout",type="job"} 40`,
			"troupe_database_oldest_transaction_seconds 40", "because of pg_dump", `commit of job "locked"`,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("missing: %s", want)
			}
		}
	})
}

func TestScrapeWithoutARequiredTokenNamesNoEntity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.App(0)
		var err error
		if n.metrics, err = manage.Handler(c.Node(0), manage.Options{Token: "0123456789abcdef", RequireToken: true, Metrics: n.metrics}); err != nil {
			t.Fatal(err)
		}
		_ = run.Tell(t.Context(), n.jobs, "locked", 0)
		time.Sleep(40 * time.Second)
		if text := n.scrape(t); !strings.Contains(text, `troupe_blocked_commit_seconds{entity="",error="",type="job"} 40`) || strings.Contains(text, "lock timeout") {
			t.Error(text)
		}
	})
}

type object = map[string]any

// record scrapes every running node each 15 s for three minutes. The fault follows the first scrape.
func record(t *testing.T, fault func(*testing.T, cluster)) []object {
	return recordSteps(t, 13, map[int]func(*testing.T, cluster){0: fault})
}

// recordSteps is record for any number of scrapes, with an action after some of them.
func recordSteps(t *testing.T, steps int, actions map[int]func(*testing.T, cluster)) (series []object) {
	values := map[string][]string{}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		for step := range steps {
			for i := 0; i < c.Size() && c.Running(i); i++ {
				for line := range strings.Lines(c.App(i).scrape(t)) {
					if cut := strings.LastIndex(line, " "); strings.HasPrefix(line, "troupe_") {
						name, labels, _ := strings.Cut(strings.TrimSuffix(line[:cut], "}"), "{")
						key := fmt.Sprintf(`%s{job="app",instance="%d",%s}`, name, i, labels)
						values[key] = append(values[key], strings.Fields(strings.Repeat("_ ", step-len(values[key]))+line[cut:])...)
					}
				}
			}
			for key, v := range values { // as Prometheus marks a series that a scrape lacks
				if len(v) == step && v[step-1] != "stale" {
					values[key] = append(v, "stale")
				}
			}
			if act := actions[step]; act != nil {
				act(t, c)
			}
			time.Sleep(15 * time.Second)
		}
	})
	for key, v := range values {
		series = append(series, object{"series": key, "values": strings.Join(v, " ") + " stale"})
	}
	return series
}

// Prometheus evaluates the shipped rules on the real metrics of each drill.
func TestDrillsFireTheirAlerts(t *testing.T) {
	tier.Need(t, tier.Full)
	drills := map[string]func(*testing.T, cluster){
		"":                                      func(t *testing.T, c cluster) { _, _ = start(t.Context(), c.App(0).jobs, "a", false); _ = c.Leave(2) },
		"TroupeHandlerStuck TroupeInboxDelayed": func(t *testing.T, c cluster) { _ = run.SendDurable(t.Context(), c.App(0).jobs, "a", time.Hour) },
		"TroupeStoreUnavailable":                func(_ *testing.T, c cluster) { c.db.Set(storetest.Hang) },
		"TroupeMemberUnreachable":               func(_ *testing.T, c cluster) { c.Partition(2) },
		"TroupeDeadLetters":                     func(t *testing.T, c cluster) { _ = run.SendDurable(t.Context(), c.App(0).jobs, "a", -1) },
		"TroupeCommitBlocked TroupeStoreUnavailable": func(t *testing.T, c cluster) { _ = run.Tell(t.Context(), c.App(0).jobs, "locked", 0) },
		"TroupeDatabaseRewound": func(t *testing.T, c cluster) {
			_, _ = run(t.Context(), c.App(0).jobs, "a", 0)
			c.db.restored.Store(true)
		},
		"TroupeOverloaded": func(t *testing.T, c cluster) {
			for i := range 1700 { // ten calls a second, where five fit
				time.AfterFunc(time.Duration(i)*100*time.Millisecond, func() {
					_, _ = run(t.Context(), c.App(0).jobs.WithTimeout(2*time.Second), "a", 200*time.Millisecond)
				})
			}
		},
		"TroupeOldTransaction": func(_ *testing.T, c cluster) {
			c.db.oldest.Store(&driver.OldTransaction{Name: "pg_dump", Began: time.Now().Add(-time.Hour)})
		},
	}
	tests := []object{expect("TroupeProjectionLagging TroupeNodeWaiting TroupeTasksFailing", "6m", []object{
		{"series": `troupe_waits{kind="task"}`, "values": "1x30"},
		{"series": `troupe_projection_lag_seconds{projection="p"}`, "values": "61x30"},
		{"series": `troupe_projection_running{projection="p"}`, "values": "1x30"},
		{"series": `troupe_waits{kind="join"}`, "values": "1x30"},
	})}
	tests = append(tests, expect("TroupeTasksFailing", "6m", []object{{"series": `troupe_waits{kind="workflow"}`, "values": "1x30"}}))
	for alerts, fault := range drills {
		tests = append(tests, expect(alerts, "3m", record(t, fault)))
	}
	testRules(t, tests)
}

func TestAnAlertFiresWhileAllNodesAreDown(t *testing.T) {
	nodes := func(first, second string) []object {
		return []object{
			{"series": `troupe_members_unreachable{job="shop",instance="a"}`, "values": first},
			{"series": `troupe_members_unreachable{job="shop",instance="b"}`, "values": second},
			{"series": `troupe_members_unreachable{job="bank",instance="c"}`, "values": "0x300"},
		}
	}
	const down = "0x4 stale"
	testRules(t, []object{
		expect("TroupeClusterDown", "4m", nodes(down, down)),
		expect("TroupeClusterDown", "1h", nodes(down, down)),
		expect("", "4m", nodes(down, "0x30")),
		expect("", "2m", nodes(down, down)), // a restart of all nodes
		expect("", "6m", nodes(down, down+" _x15 0x10")),
	})
}

// The processes go on serving metrics, as they do if a node is a part of a larger program.
func TestAnAlertFiresIfAllNodesHaveEndedAndStillServeMetrics(t *testing.T) {
	isolate := func(c *troupetest.Cluster[node]) { c.Partition(2) }
	var tests []object
	for name, drill := range map[string]struct {
		strategy sbr.Strategy
		fault    func(*troupetest.Cluster[node])
		running  int
	}{
		"all have downed themselves": {sbr.DownAll{}, isolate, 0},
		"the majority has crashed":   {sbr.KeepMajority{}, func(c *troupetest.Cluster[node]) { c.Kill(0); c.Kill(1) }, 0},
		"all were killed":            {sbr.KeepMajority{}, func(c *troupetest.Cluster[node]) { c.Kill(0); c.Kill(1); c.Kill(2) }, 0},
		"all have left":              {sbr.KeepMajority{}, func(c *troupetest.Cluster[node]) { _, _, _ = c.Leave(0), c.Leave(1), c.Leave(2) }, 0},
		"the majority goes on":       {sbr.KeepMajority{}, isolate, 2},
	} {
		values := map[string][]string{}
		synctest.Test(t, func(t *testing.T) {
			c := troupetest.New(t, 3, func(n *troupe.Node) (node, error) { return node{metrics: prometheus.Handler(n)}, nil },
				func(_ int, c *troupe.Config) { c.Downing.Strategy = drill.strategy })
			scraped := map[string]node{"a": c.App(0), "b": c.App(1), "c": c.App(2)}
			for step := range 24 {
				if step == 2 {
					drill.fault(c)
				}
				recordMembers(t, values, scraped)
				time.Sleep(15 * time.Second)
			}
			if running := len(slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return !c.Running(i) })); running != drill.running {
				t.Fatalf("%s: %d nodes run, want %d", name, running, drill.running)
			}
		})
		var series []object
		for name, v := range values {
			series = append(series, object{"series": name, "values": strings.Join(v, " ")})
		}
		want := map[bool][]object{true: {{"labels": "{}", "value": 1}}}[drill.running == 0]
		tests = append(tests, object{"name": name, "interval": "15s", "input_series": series, "promql_expr_test": []object{
			{"expr": `group(ALERTS{alertname="TroupeClusterDown",alertstate="firing"})`, "eval_time": "5m30s", "exp_samples": want},
		}})
	}
	testRules(t, tests)
}

// recordMembers scrapes some instances, and appends the samples that TroupeClusterDown reads to their series.
func recordMembers(t *testing.T, values map[string][]string, scraped map[string]node) {
	for instance, n := range scraped {
		for line := range strings.Lines(n.scrape(t)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			labelled := map[string]string{`troupe_members{status="Up"}`: `troupe_members{status="Up",`, "troupe_members_unreachable": name + "{"}[name]
			if labelled != "" {
				labelled += fmt.Sprintf(`job="shop",instance=%q}`, instance)
				values[labelled] = append(values[labelled], value)
			}
		}
	}
}

func TestACallOnlyNodeDoesNotHideThatAllMembersAreDown(t *testing.T) {
	values := map[string][]string{}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		caller, err := troupe.Start(t.Context(), troupe.Config{CallOnly: true, Store: c.db, Transport: c.Network(), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Kill()
		scraped := map[string]node{"caller": {metrics: prometheus.Handler(caller)}, "member": c.App(0)}
		for step := range 32 {
			if step == 12 {
				c.Kill(0)
				delete(scraped, "member")
			}
			time.Sleep(15 * time.Second)
			recordMembers(t, values, scraped)
		}
	})
	var all, callers []object
	for name, v := range values {
		all = append(all, object{"series": name, "values": strings.Join(v, " ") + " stale"})
		if strings.Contains(name, "caller") {
			callers = append(callers, all[len(all)-1])
		}
	}
	testRules(t, []object{
		expect("", "2m45s", all), expect("TroupeClusterDown", "7m30s", all),
		expect("", "7m30s", callers), expect("TroupeClusterDown", "11m", callers), // a job without members
	})
}

func testRules(t *testing.T, tests []object) {
	rules, _ := filepath.Abs("alerts.yml")
	data, _ := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": "15s", "tests": tests})
	file := filepath.Join(t.TempDir(), "drills.json")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "test", "rules", file)
}

// expect returns a rule test in which exactly the named alerts fire.
func expect(alerts, at string, series []object) object {
	var firing []object
	for name := range strings.FieldsSeq(alerts) {
		firing = append(firing, object{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1})
	}
	return object{"interval": "15s", "input_series": series, "promql_expr_test": []object{
		{"expr": `group by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": at, "exp_samples": firing},
	}}
}

func BenchmarkScrape(b *testing.B) {
	typ := entity.InMemory[int]("idle")
	touch := entity.Method(typ, "touch", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
	n, err := troupe.Start(b.Context(), troupe.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Kill()
	client, err := typ.Join(n)
	scraped := node{metrics: prometheus.Handler(n)}
	for _, entities := range []int{10_000, 1_000_000} {
		for i := 0; i < entities && err == nil; i++ {
			_, err = touch(b.Context(), client, fmt.Sprint(i), 0)
		}
		if err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprint(entities), func(b *testing.B) {
			for b.Loop() {
				scraped.scrape(b)
			}
		})
	}
}

// PostgreSQL hides when another role's transaction began, so the node measures its age.
func TestAFailedQueryDoesNotResetTheAgeOfAnOldTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.db.oldest.Store(&driver.OldTransaction{Name: "pg_dump"})
		for _, fails := range []bool{false, true, false} {
			c.db.oldestFails.Store(fails)
			time.Sleep(time.Minute)
		}
		_, value, _ := strings.Cut(c.App(0).scrape(t), "\ntroupe_database_oldest_transaction_seconds ")
		var age float64
		_, err := fmt.Sscan(value, &age)
		if err != nil || age < 170 {
			t.Errorf("the age is %v s (%v), want about three minutes", age, err)
		}
	})
}
