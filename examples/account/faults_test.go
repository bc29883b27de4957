//go:build unix

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

var faults = flag.Bool("faults", false, "run real processes under faults (about a minute)")

const asNode = "ACCOUNT_TEST_NODE"

func TestMain(m *testing.M) {
	if os.Getenv(asNode) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

// A process is a node that is restarted whenever it exits.
type process struct {
	http    string
	current atomic.Pointer[os.Process]
}

func (p *process) supervise(t *testing.T, args []string, log io.Writer) {
	for ; t.Context().Err() == nil; time.Sleep(time.Second) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), asNode+"=1"), log
		if _, err := cmd.StdinPipe(); err == nil && cmd.Start() == nil {
			p.current.Store(cmd.Process)
			_ = cmd.Wait()
		}
	}
}

// A bank is three processes, and the payments that they have acknowledged.
type bank struct {
	t       *testing.T
	nodes   [3]process
	balance [12]atomic.Int64
	events  [12]atomic.Int64
}

var lastPort atomic.Int32

// freeAddress avoids ephemeral ports, which a connection might take while a node restarts.
func freeAddress() string {
	for {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 21000+os.Getpid()%40*50+int(lastPort.Add(1)))); err == nil {
			l.Close()
			return l.Addr().String()
		}
	}
}

func newBank(t *testing.T, database, placement string) *bank {
	b := &bank{t: t}
	log, err := os.Create(filepath.Join(t.ArtifactDir(), "nodes.log"))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { running.Wait(); log.Close() })
	for i := range b.nodes {
		p := &b.nodes[i]
		p.http = freeAddress()
		args := []string{"node", "0", "-http", p.http, "-manage", "127.0.0.1:0", "-listen", freeAddress(), "-store", database, "-placement", placement}
		running.Go(func() { p.supervise(t, args, log) })
	}
	return b
}

// request retries until it has a definite answer. A negative node means any.
func (b *bank) request(node int, method, path, key, body string) (s summary, ok bool) {
	client := http.Client{Timeout: time.Second}
	for began := time.Now(); time.Since(began) < 2*time.Minute && !b.t.Failed(); time.Sleep(50 * time.Millisecond) {
		via := node
		if via < 0 {
			via = rand.IntN(len(b.nodes))
		}
		r, _ := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.nodes[via].http+"/accounts/"+path, strings.NewReader(body))
		r.Header.Set("Idempotency-Key", key)
		resp, err := client.Do(r)
		if err != nil {
			continue
		}
		err = json.NewDecoder(resp.Body).Decode(&s)
		resp.Body.Close()
		if err == nil && (resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusConflict) {
			return s, resp.StatusCode == http.StatusOK
		}
	}
	b.t.Errorf("%s %s: no answer", method, path)
	return s, false
}

// pay makes random payments. It sends each twice and expects the same answer.
func (b *bank) pay(client int, stop *atomic.Bool) {
	for n := 0; !stop.Load() && !b.t.Failed(); n++ {
		id, amount, op, sign := rand.IntN(len(b.balance)), 1+rand.Int64N(100), "/deposit", int64(1)
		if rand.IntN(2) == 0 {
			op, sign = "/withdraw", -1
		}
		path, key, body := fmt.Sprint(id, op), fmt.Sprint(client, "-", n), fmt.Sprintf(`{"amount":%d}`, amount)
		first, ok := b.request(-1, http.MethodPost, path, key, body)
		if ok {
			b.balance[id].Add(sign * amount)
			b.events[id].Add(1)
		}
		time.Sleep(50 * time.Millisecond)
		if again, okAgain := b.request(-1, http.MethodPost, path, key, body); again != first || okAgain != ok {
			b.t.Errorf("%s with key %s: first %v, then %v", path, key, first, again)
		}
	}
}

// recovered waits until every node answers for every account, and lets some traffic pass.
func (b *bank) recovered(after string) {
	began := time.Now()
	for i := range len(b.nodes) * len(b.balance) {
		b.request(i%len(b.nodes), http.MethodGet, fmt.Sprint(i/len(b.nodes)), "", "")
	}
	b.t.Logf("available %v after %s", time.Since(began).Round(time.Millisecond), after)
	time.Sleep(time.Second)
}

func (b *bank) restart(signal syscall.Signal, nodes ...int) {
	old := map[int]*os.Process{}
	for _, i := range nodes {
		old[i] = b.nodes[i].current.Load()
		_ = old[i].Signal(signal)
	}
	for i, p := range old {
		for b.nodes[i].current.Load() == p {
			time.Sleep(20 * time.Millisecond)
		}
	}
	b.recovered(fmt.Sprint(signal, nodes))
}

func (b *bank) run(restartDatabase func() error) {
	b.recovered("start")
	var clients sync.WaitGroup
	var stop atomic.Bool
	for i := range 8 {
		clients.Go(func() { b.pay(i, &stop) })
	}
	time.Sleep(time.Second)
	b.restart(syscall.SIGKILL, 0)
	paused := b.nodes[1].current.Load()
	_ = paused.Signal(syscall.SIGSTOP)
	time.Sleep(20 * time.Second) // long enough to be downed and replaced
	_ = paused.Signal(syscall.SIGCONT)
	b.recovered("SIGSTOP")
	for i := range b.nodes {
		b.restart(syscall.SIGTERM, i)
	}
	if restartDatabase != nil {
		if err := restartDatabase(); err != nil {
			b.t.Error(err)
		}
		b.recovered("database crash")
	}
	b.restart(syscall.SIGKILL, 0, 1, 2)
	stop.Store(true)
	clients.Wait()
	for id := range b.balance {
		got, _ := b.request(-1, http.MethodGet, fmt.Sprint(id), "", "")
		if got.Balance != b.balance[id].Load() || got.Seq != b.events[id].Load() || got.Seq == 0 {
			b.t.Errorf("account %d is %+v; acknowledged: balance %d, %d payments", id, got, b.balance[id].Load(), b.events[id].Load())
		}
		b.checkStatement(fmt.Sprint(id))
	}
}

func TestBalancesAreExactUnderFaults(t *testing.T) {
	if !*faults {
		t.Skip("needs -faults; `make integration` runs it")
	}
	for _, placement := range []string{"coordinator", "ring"} {
		t.Run("sqlite/"+placement, func(t *testing.T) {
			t.Parallel()
			newBank(t, "sqlite:"+filepath.Join(t.TempDir(), "db"), placement).run(nil)
		})
		t.Run("postgres/"+placement, func(t *testing.T) {
			t.Parallel()
			server := postgrestest.New(t)
			url := server.URL()
			if placement == "ring" {
				url = server.PgBouncer(t, "transaction")
			}
			newBank(t, url, placement).run(server.Restart)
		})
	}
}
