package main

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/workflow"
)

type payment struct {
	Amount int64
	Note   string `json:"note"`
}

// An awkward value cannot be written by encoding/json.
type awkward struct{ N int }

func (awkward) MarshalJSON() ([]byte, error) { panic("not implemented") }

var (
	wallets = entity.Stored[int64]("wallet")
	deposit = entity.Method(wallets, "deposit", func(n *int64, _ entity.Ctx, amount int64) (int64, error) { *n += amount; return *n, nil }).Alias("add")
	_       = entity.Method(wallets, "pay", func(n *int64, _ entity.Ctx, p payment) (payment, error) {
		if p.Amount > *n {
			return p, errors.New("insufficient funds for " + p.Note)
		}
		*n -= p.Amount
		return p, nil
	})
	_ = entity.Method(wallets, "audit", func(n *int64, _ entity.Ctx, _ entity.None) (int64, error) {
		time.Sleep(20 * time.Second)
		return *n, nil
	})
	_ = entity.Method(wallets, "close", func(_ *int64, c entity.Ctx, _ entity.None) (float64, error) { c.Delete(); return math.NaN(), nil })
	_ = entity.Method(wallets, "paid", func(*int64, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	_ = entity.View(wallets, "balance", func(n *int64, _ entity.None) (int64, error) {
		if *n < 0 {
			return 0, errors.New("overdrawn")
		}
		return *n, nil
	})
	_        = entity.View(wallets, "raw", func(*int64, entity.None) (awkward, error) { return awkward{1}, nil })
	sessions = entity.InMemory[int]("session")
	_        = entity.Method(sessions, "touch", func(n *int, _ entity.Ctx, _ entity.None) (int, error) { *n++; return *n, nil })
)

// A pipeListener connects a real HTTP client and server in virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// withWallets allows calls on node 0, through a server with short timeouts. Node 1 does not allow
// them, and node 2 has no token.
func withWallets(t *testing.T, test func(*cluster, *entity.Client[int64], *http.Server)) {
	withCluster(t, 0, func(c *cluster) {
		var client *entity.Client[int64]
		for i, o := range []manage.Options{{Token: token, AllowCalls: true, OpenReads: true}, {Token: token, OpenReads: true}, {}} {
			var errs [5]error
			var h http.Handler
			o.BasePath = "/ops"
			client, errs[0] = wallets.Join(c.Node(i), entity.Sharding{Shards: 3})
			_, errs[1] = sessions.Join(c.Node(i), entity.Sharding{Shards: 3})
			_, errs[2] = workflow.New("idle", func(workflow.Ctx, int) (int, error) { return 0, nil }).Join(c.Node(i))
			errs[3] = entity.NewTask[int, int]("idle").Join(c.Node(i), func(context.Context, int) (int, error) { return 0, nil })
			h, errs[4] = manage.Handler(c.Node(i), o)
			c.check(errors.Join(errs[:]...))
			c.handlers = append(c.handlers, h)
		}
		listener, server := make(pipeListener), &http.Server{Handler: c.handlers[0], ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second}
		go func() { _ = server.Serve(listener) }()
		defer server.Close()
		c.first = &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener <- far
			return near, nil
		}}
		time.Sleep(10 * time.Second)
		test(c, client, server)
	})
}

func (c *cluster) wantOutput(line, want string) {
	c.t.Helper()
	if got := c.want(line, 0); got != want+"\n" {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

func TestCall(t *testing.T) {
	tier.Need(t, tier.Full)
	withWallets(t, func(c *cluster, client *entity.Client[int64], _ *http.Server) {
		c.wantOutput("call wallet a/b?c deposit 9007199254740993", "9007199254740993")
		c.wantOutput("call wallet a/b?c add -2 --key -1", "9007199254740991")
		c.wantOutput("call --key=-1 wallet a/b?c deposit -2 --json", `{"outcome":"succeeded","result":9007199254740991}`)
		if n, err := deposit(entity.WithKey(c.t.Context(), "-1"), client, "a/b?c", -2); n != 9007199254740991 || err != nil {
			t.Errorf("the same key from Go: %d, %v", n, err)
		}
		c.wantOutput("call wallet a/b?c balance", "9007199254740991")
		c.wantOutput("call wallet a/b?c audit", "9007199254740991") // it outlasts the server's timeouts
		c.input = `{"note": "<b>\u001b[2J\u202e` + strings.Repeat(" ", 100_000) + `"}`
		c.want("call wallet a pay -", 0, `{"Amount":0,"note":"<b>\u001b[2J\u202e`)
		c.wantOutput("call wallet -7 close", `"NaN"`)
		c.wantOutput("call session s touch", "1")
	})
}

func TestCallIsRefused(t *testing.T) {
	withWallets(t, func(c *cluster, _ *entity.Client[int64], _ *http.Server) {
		c.input = strings.Repeat("1", 2<<20)
		for line, text := range map[string]string{
			`wallet a pay {"Amout":1}`:             `unknown field "Amout"`,
			`wallet a pay {"Amount":0}x`:           "more data follows",
			"wallet a deposit 9223372036854775808": "cannot unmarshal number",
			"wallet a deposit 1e3":                 "cannot unmarshal number",
			"wallet a deposit null":                "null is not",
			"wallet a deposit -":                   "larger than 1 MiB",
			"wallet a pay":                         `it is missing; give JSON such as {"Amount":0,"note":""}`,
			"wallet a depot 1":                     "it has: add, audit, balance, close, deposit, pay",
			"wallet a troupe.watch:balance":        "has no method",
			"wallet a paid {}":                     "takes the result of a task",
			"purse a deposit 1":                    `no type "purse"`,
			"workflow.idle a retry":                "are internal",
			"task.idle a cancel":                   "are internal",
			"wallet a deposit 1 --watch":           "only a view",
			"wallet a deposit 1 --key=":            "--key is empty",
			"wallet a deposit 1 --timeout 1h":      "at most 10m",
			"session s touch --key k":              "in memory",
			"wallet a":                             "Usage:",
		} {
			c.want("call "+line, exitUsage, text)
		}
		c.want("call wallet a deposit 1 --addr 1/ops", exitDenied, "calls are disabled on this node: start it with -manage-allow-calls")
		c.want("call wallet a deposit 1 --addr 2/ops", exitDenied, "read-only")
		c.want("call wallet a deposit 1 --token-file /dev/null", exitDenied, "token is missing")
		c.want("journal wallet a", exitFailure, "Nothing is stored")
	})
}

func TestCallOutcomes(t *testing.T) {
	withWallets(t, func(c *cluster, _ *entity.Client[int64], server *http.Server) {
		c.want(`call wallet a pay {"Amount":1,"note":"tea\u001b"}`, exitRejected, `rejected: insufficient funds for tea\u001b`)
		c.want("call wallet a deposit 1 --key k", 0)
		c.want("call wallet a deposit 2 --key k --json", exitRejected, `"outcome":"rejected"`)

		c.want("call wallet a deposit 1 --addr nowhere", exitNotHandled, "safe to repeat: no connection")
		c.want("call wallet a deposit 1 --addr 1/other", exitNotHandled, "404")
		c.want("call wallet "+strings.Repeat("x", 300<<10)+" deposit 1", exitNotHandled, "not handled")

		c.db.Set(storetest.Hang)
		c.want("call wallet a deposit 10 --timeout 2s --key once", exitUnknown, "outcome unknown", "repeat it with the same --key")
		c.db.Set(storetest.None)
		c.wantOutput("call wallet a deposit 10 --key once", "11")

		time.AfterFunc(time.Second, func() { _ = server.Close() })
		c.want("call wallet a audit", exitUnknown, "a repeat could run it twice", "no answer")
	})
}

func TestCallThroughAFailingProxy(t *testing.T) {
	c := &cluster{t: t, handlers: []http.Handler{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"message":"upstream reset"}`)
	})}}
	c.want("call wallet a deposit 1 --addr 0", exitUnknown, "503")
}

func TestCallWatchesAView(t *testing.T) {
	withWallets(t, func(c *cluster, client *entity.Client[int64], _ *http.Server) {
		go func() {
			for _, amount := range []int64{5, -6, 3} {
				time.Sleep(15 * time.Second) // longer than the server's timeouts
				if _, err := deposit(c.t.Context(), client, "a", amount); err != nil {
					t.Error(err)
				}
			}
		}()
		if got := c.want("call wallet a balance --watch", 0, "rejected: overdrawn"); got != "0\n5\n2\n" {
			t.Errorf("got %q", got)
		}
		c.wantOutput("call wallet a raw --watch", `{"N":1}`)
		time.AfterFunc(time.Second, func() { c.want("call wallet a close", 0) })
		time.AfterFunc(50*time.Second, func() { c.Kill(0) })
		c.want("call wallet a balance --watch --json", exitFailure, `"result":2,"seq":3}`, `"seq":4,"deleted":true}`, "the watch has ended")
	})
}

func TestAllowCallsNeedsAToken(t *testing.T) {
	withCluster(t, 0, func(c *cluster) {
		if _, err := manage.Handler(c.Node(0), manage.Options{AllowCalls: true}); err == nil || !strings.Contains(err.Error(), "AllowCalls needs a Token") {
			t.Errorf("got %v", err)
		}
	})
}

func TestWorkflowsStart(t *testing.T) {
	withWallets(t, func(c *cluster, _ *entity.Client[int64], _ *http.Server) {
		c.wantOutput("workflows start idle a/b -7", `Run "a/b" of workflow "idle" is started.`)
		c.input = "-7"
		c.want("workflows start workflow.idle a/b - --json", 0, `"outcome":"succeeded"`)
		time.Sleep(time.Second)
		c.want("workflows show idle a/b", 0, "succeeded", "input: -7")
		c.want("workflows start idle a/b 8", exitRejected, "another input")
		c.want("workflows start idle c", exitUsage, "it is missing")
		c.want("workflows start idle c true", exitUsage, "cannot unmarshal")
		c.want("workflows start busy c 1", exitUsage, `does not declare a workflow "busy"`)
		c.want("workflows start idle c 1 --token-file /dev/null", exitDenied)
		c.want("workflows start idle "+strings.Repeat("c", 5000)+" 1", exitNotHandled, "at most")
	})
}
