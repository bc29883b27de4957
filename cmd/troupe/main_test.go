package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

const (
	token               = "0123456789abcdef"
	node0, node1, node2 = "127.0.0.1:25520", "127.0.0.1:25521", "127.0.0.1:25522"
)

type worked struct{ Note string }

var (
	jobs = entity.EventSourced("job", func(n *int, _ any) { *n++ }, entity.Event[worked]("worked"))
	work = entity.Method(jobs, "work", func(n *int, c entity.Ctx, notes string) (int, error) {
		switch notes {
		case "poison":
			panic("cannot parse the order")
		case "hang":
			time.Sleep(time.Hour)
		}
		for note := range strings.FieldsSeq(notes) {
			c.Emit(worked{note})
		}
		return *n, nil
	})
)

// A cluster is three nodes in virtual time. The host of a request is a node's number.
type cluster struct {
	*troupetest.Cluster[*entity.Client[int]]
	t        *testing.T
	db       *storetest.Faulty
	handlers []http.Handler
	first    http.RoundTripper // to node 0, if set
	input    string
}

// withCluster gives the first managed nodes a management handler.
func withCluster(t *testing.T, managed int, test func(*cluster), options ...troupetest.Option) {
	t.Setenv("TROUPE_ADDR", "0/ops")
	t.Setenv("TROUPE_TOKEN", token)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Hour) }) // lets handlers end
		c := &cluster{t: t, db: storetest.NewFaulty(store.NewMemory())}
		c.Cluster = troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[int], error) {
			return jobs.Join(n, entity.Sharding{Shards: 6})
		}, append(options, func(_ int, cfg *troupe.Config) { cfg.Store = c.db })...)
		for i := range managed {
			h, err := manage.Handler(c.Node(i), manage.Options{BasePath: "/ops", Token: token, OpenReads: true})
			c.check(err)
			c.handlers = append(c.handlers, h)
		}
		time.Sleep(5 * time.Second)
		for i := range 30 {
			c.work(fmt.Sprint("job-", i), "start")
		}
		test(c)
	})
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	i, err := strconv.Atoi(r.URL.Host)
	if err != nil {
		return nil, errors.New("connection refused")
	} else if i == 0 && c.first != nil {
		return c.first.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	c.handlers[i].ServeHTTP(w, r)
	return w.Result(), nil
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) work(id, notes string) {
	_, err := work(c.t.Context(), c.App(0), id, notes)
	c.check(err)
}

// want runs a command for at most a minute and returns its stdout. It looks for texts in both
// streams, ignoring the width of white space.
func (c *cluster) want(line string, code int, texts ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	var stdout, stderr strings.Builder
	got := run(ctx, c, strings.Fields(line), strings.NewReader(c.input), &stdout, &stderr)
	all := stderr.String() + stdout.String()
	c.t.Logf("$ troupe %.500s\n%.1500s", escape(line), all)
	if got != code {
		c.t.Errorf("exit code %d, want %d", got, code)
	}
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(all), " "), text) {
			c.t.Errorf("the output lacks %q", text)
		}
	}
	if strings.ContainsAny(all, "\x1b\a\u009b\u202e") {
		c.t.Errorf("control characters in %q", all)
	}
	return stdout.String()
}

func TestDrillStuckHandler(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.want("why", 0, "No current problems; 3 of 3")
		c.check(work.Tell(c.t.Context(), c.App(0), "job-7", "hang"))
		time.Sleep(45 * time.Second)
		for i := range 3 {
			c.want(fmt.Sprintf("why --addr %d/ops", i), exitProblem, "handler:", `"job-7"`, "is blocked in work")
		}
		c.want("why job job-7", exitProblem, `job "job-7" is in shard`)
		c.want("why job job-8", 0, "on 127.0.0.1:")
		c.check(work.Tell(c.t.Context(), c.App(0), "job-\xff\xfe", "hang"))
		time.Sleep(5 * time.Second)
		c.want("why job job-\xff\xfe", exitProblem, "still handling")
	})
}

func TestLeaveFailsIfTheNodeIsDowned(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		for i := range 30 {
			c.check(work.Tell(c.t.Context(), c.App(0), fmt.Sprint("job-", i), "hang"))
		}
		time.Sleep(time.Second)
		c.want("leave -y "+node2, exitFailure, node2+" was downed")
	})
}

// The node's management port may be the only one that the operator can reach.
func TestLeaveThroughTheNodeItself(t *testing.T) {
	// after replaces the node's overview from the change on.
	after := func(c *cluster, node int, overview http.HandlerFunc) {
		handler, changed := c.handlers[node], false
		c.handlers[node] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if changed {
				overview(w, r)
				return
			}
			changed = r.Method == http.MethodPut
			handler.ServeHTTP(w, r)
		})
	}
	withCluster(t, 3, func(c *cluster) {
		handler := c.handlers[2]
		for i := range 30 {
			c.check(work.Tell(c.t.Context(), c.App(0), fmt.Sprint("job-", i), "hang"))
		}
		time.Sleep(time.Second)
		after(c, 2, func(w http.ResponseWriter, r *http.Request) {
			<-c.Node(2).Done() // no poll sees the status Down
			handler.ServeHTTP(w, r)
		})
		c.want("leave -y --addr 2/ops "+node2, exitFailure, "without a complete handoff")
	})
	withCluster(t, 3, func(c *cluster) {
		after(c, 1, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
		c.want("leave -y --addr 1/ops "+node1, 0, "no longer answers")
	})
}

func TestDrainOfTheLastHost(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.want("drain "+node2, 0)
		c.want("drain "+node1, 0)
		c.want("drain --timeout 5s "+node0, exitTimeout, "no other member can host job")
	})
}

func TestDrillDatabaseOutage(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.db.Set(storetest.Hang)
		time.Sleep(30 * time.Second)
		c.want("why", exitProblem, "store: the database is unavailable", node0+", "+node1+", "+node2)
	})
}

func TestDrillPartition(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.Partition(2)
		c.want("why", exitProblem, node2+" does not answer")
		c.want("why --addr 2/ops", exitProblem, node0+" does not answer", node1+" does not answer")
		time.Sleep(time.Minute)
		c.want("why", 0, "2 of 2", node2+" was removed: it stopped answering")
		c.want("why --addr 2/ops", exitFailure, "This node has stopped")
	})
}

func TestDrillFrozenNode(t *testing.T) {
	sessions := entity.InMemory[int]("session")
	touch := entity.Method(sessions, "touch", func(*int, entity.Ctx, entity.None) (entity.None, error) { return entity.None{}, nil })
	withCluster(t, 3, func(c *cluster) {
		var clients []*entity.Client[int]
		for i := range c.Size() {
			client, err := sessions.Join(c.Node(i), entity.Sharding{Shards: 6})
			c.check(err)
			clients = append(clients, client)
		}
		time.Sleep(5 * time.Second)
		for i := range 30 {
			_, err := touch(c.t.Context(), clients[0], strconv.Itoa(i), entity.None{})
			c.check(err)
		}
		time.Sleep(5 * time.Second)
		c.Partition(2)
		time.Sleep(15 * time.Second) // It is removed after about 12 s, and its margin ends after 21 s.
		c.want("why", exitProblem, "their shards: job, session", node2+": was removed", "if it is evicted")
		time.Sleep(time.Minute)
		c.want("why", 0, "No current problems")
	}, func(_ int, cfg *troupe.Config) { cfg.NoFastFailover = true }) // so that the shards wait for the margin
}

func TestDrillManyDeadLetters(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		for _, id := range []string{"a&b", "a&b", "c"} {
			c.check(work.SendDurable(c.t.Context(), c.App(0), id, "poison"))
		}
		time.Sleep(5 * time.Second)
		c.want("why job c", exitProblem, "wait for the first", "set-aside job")
		c.want("dead-letters set-aside job c", exitFailure, "not confirmed")
		c.want("dead-letters set-aside job c -y", 0, "is set aside")
		time.Sleep(3 * time.Minute)
		for _, args := range []string{"", "--entity c", "1 --type job", "1 --dry-run"} {
			c.want("dead-letters discard -y "+args, exitUsage)
		}
		c.want("dead-letters discard -y --type job --entity=", exitFailure, "empty")
		c.want("dead-letters discard -y --type job --until 0", exitUsage, "until")
		c.want("dead-letters --type job --entity c --error operator", 0, "job c")
		for _, filter := range []string{"--type other", "--entity other", "--error other"} {
			c.want("dead-letters --json "+filter, 0, "[]")
		}
		c.want("dead-letters discard --type job", exitFailure, "discard 3 dead letters", "not confirmed")
		c.want("dead-letters retry --type job --entity a&b --dry-run", 0, "retry: 2 dead letters; nothing was changed")
		c.want("dead-letters discard -y --error operator --json", 0, `"done":1`)
		c.want("dead-letters retry -y --type job", 0, "retry: 2 dead letters")
		c.want("dead-letters --json", 0, "[]")
	})
}

func TestDrillPoisonMessage(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.check(work.SendDurable(c.t.Context(), c.App(0), "job-7", "poison"))
		c.check(work.SendDurable(c.t.Context(), c.App(0), "\x1b[2J\u009b\u202e", "poison"))
		time.Sleep(2 * time.Minute)
		c.want("dead-letters", 0, "job job-7", "cannot parse the order", `\u001b[2J\u009b\u202e`)
		c.want("why --json", exitProblem, `"what":"dead letters"`)
		c.want("dead-letters --limit 1", 0, "continue with --after")
		var letters [2]struct{ ID int }
		c.check(json.Unmarshal([]byte(c.want("dead-letters --json", 0)), &letters))
		c.want(fmt.Sprint("dead-letters discard ", letters[0].ID), exitFailure, "not confirmed")
		c.want(fmt.Sprint("dead-letters discard -y ", letters[0].ID), 0, "discarded")
		c.want(fmt.Sprint("dead-letters retry ", letters[1].ID), 0, "back in its inbox")
		c.want("dead-letters --json", 0, "[]")
	})
}

func TestDownInAnotherDataCenterMustBeForced(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.Kill(2)
		c.want("down --yes "+node2, exitFailure, "this node is in data center default", "troupe down --force")
		time.Sleep(5 * time.Second)
		c.want("members", 0, node2+" Up")
		c.want("down --force "+node2, exitFailure, "not confirmed")
		c.want("down --yes --force "+node2, 0, "was removed")
	}, func(i int, cfg *troupe.Config) {
		if i == 2 {
			cfg.DataCenter = "east"
		}
	})
}

func TestOperations(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.want("members", 0, node0+" Up true 2", "leader")
		c.want("drain "+node1, 0, "shards left: 2", "is drained")
		c.want("shards", 0, "job "+node1+" 0 0")
		c.want("resume "+node1, 0, "accepts shards")
		time.Sleep(5 * time.Second)
		c.want("move job 3 "+node1, 0, "shard 3 of job is on "+node1)
		c.want("shards job", 0, "3 "+node1)
		c.want("move job 3 --release", 0, "Releasing")
		c.want("down "+node2, exitFailure, "not confirmed")
		time.Sleep(5 * time.Second)
		c.want("members", 0, node2+" Up")
		c.input = "y\n"
		c.want("down "+node2, 0, "was removed")
		c.want("drain --timeout 100ms "+node0, exitTimeout, "the operation continues")
		c.want("leave "+node0, 0, "has left")
	})
}

func TestMoveUnusedShard(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		notes := entity.InMemory[int]("note")
		touch := entity.Method(notes, "touch", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
		var client *entity.Client[int]
		var err error
		for i := range 3 {
			client, err = notes.Join(c.Node(i), entity.Sharding{Shards: 1})
			c.check(err)
		}
		time.Sleep(5 * time.Second)
		c.want("move note 0 "+node1, 0, "is pinned")
		_, err = touch(c.t.Context(), client, "a", 0)
		c.check(err)
		time.Sleep(time.Second)
		c.want("shards note", 0, "0 "+node1+" 1")
	})
}

func TestNodeWithoutHandler(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.want("members", 0, node2+" Up true 2", "no management handler")
		c.want("why", 0, node2+" was not checked", "2 of 3")
		c.want("drain "+node2, 0, "is drained")
		c.want("leave -y "+node2, 0, "was removed")
	})
}

func TestWatch(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		time.AfterFunc(3*time.Second, func() { _ = c.Leave(2) })
		out := c.want("watch", 0, "of job moved from "+node2)
		if n := strings.Count(out, node2+" has left"); n != 1 {
			c.t.Errorf("the leave was printed %d times", n)
		}
	})
}

func TestJournalAndProjections(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		const id = `"a/b?&%`
		c.work(id, "<first>\u009b "+strings.Repeat("more ", 1100))
		out := c.want("journal job "+id, 0, `{"kind":"event","seq":1,"name":"worked","data":{"Note":"<first>\u009b"}}`)
		if n := strings.Count(out, `"kind":"event"`); n != 1101 {
			c.t.Errorf("%d events, want 1101", n)
		}
		c.want("journal job nobody", exitFailure, "Nothing is stored")
		for i := range 3 {
			_, err := projection.Join(c.Node(i), c.App(i), projection.Config{Name: "totals", Handler: projection.AtLeastOnce(
				func(context.Context, []projection.Event) error { return nil }, func(context.Context) error { return nil })})
			c.check(err)
		}
		time.Sleep(20 * time.Second)
		c.want("projections", 0, "totals job running 1131 0")
		c.want("__complete projections pause t", 0, "totals")
		c.want("projections rebuild -y totals", 0, "1131 of 1131")
		c.want("projections pause totals", 0, "totals is paused")
	})
}

func TestTokenFileAsEditorsSaveIt(t *testing.T) {
	c := client{tokenFile: filepath.Join(t.TempDir(), "token")}
	for _, content := range []string{"\uFEFFab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00", "\xfe\xff\x00a\x00b"} {
		if err := os.WriteFile(c.tokenFile, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := c.token(); got != "ab" {
			t.Errorf("%q: got %q, %v; want ab", content, got, err)
		}
	}
}

func TestMistakes(t *testing.T) {
	wrong := filepath.Join(t.TempDir(), "token")
	withCluster(t, 3, func(c *cluster) {
		c.check(os.WriteFile(wrong, []byte("wrong\n"), 0o600))
		c.want("journal job job-1 --token-file "+wrong, exitDenied)
		c.want("drain "+node1+" --token-file "+wrong, exitDenied)
		c.want("journal job job-1 --token-file "+os.DevNull, exitDenied)
		var err error
		c.handlers[1], err = manage.Handler(c.Node(1), manage.Options{})
		c.check(err)
		c.want("journal job job-1 --addr 1", exitDenied, "read-only")
		c.want("drain --addr 1 "+node1, exitDenied, "read-only")
		c.want("move job 3 --addr 1 "+node1, exitDenied, "read-only: start it")
		c.want("move job 3 --release --addr 1", exitDenied, "read-only: start it")
		c.want("membres", exitUsage, "members")
		c.want("why job", exitUsage)
		c.want("members --timeout 0", exitUsage, "positive")
		c.want("members --addr ftp://0/ops", exitUsage, "--addr")
		c.want("members --addr 0/ops/ui/#id", exitUsage, "--addr")
		c.want("journal job job-1 --after -1", exitUsage, "--after")
		c.want("dead-letters --after -1", exitUsage, "--after")
		c.want("completion zhs", exitUsage, "zsh")
		if script := c.want("completion zsh", 0); !strings.HasPrefix(script, "#compdef") {
			c.t.Errorf("the script begins with %.20q", script)
		}
		c.check(os.WriteFile(wrong, []byte(token+"\nsecond line\n"), 0o600))
		c.want("drain "+node1+" --token-file "+wrong, exitDenied, "one line")
		c.want("dead-letters retry x", exitUsage)
		c.want("drain nobody", exitFailure, node1)
		c.want("shards jobs", exitFailure, `["job"]`)
		c.want("move job 99 "+node1, exitFailure, "404")
		c.want("members --addr nowhere", exitFailure, "--addr")
		c.want("members --addr 0", exitFailure, "base path")
		c.want("__complete drain 1", 0, node2)
	})
}

func TestMigrate(t *testing.T) {
	c, file := &cluster{t: t}, filepath.Join(t.TempDir(), "troupe.db")
	c.want("migrate mysql://db", exitUsage, "postgres://")
	c.want("migrate sqlite:"+file, 0, "up to date")
	_, err := os.Stat(file)
	c.check(err)
	t.Run("postgres", func(t *testing.T) {
		c, url := &cluster{t: t}, pgtest.New(t).URL()
		c.want("migrate --schema app "+url, 0, "up to date")
		db, err := postgres.Open(t.Context(), postgres.Config{URL: url, Schema: "app", NoMigrate: true})
		c.check(err)
		c.check(db.Close())
	})
}
