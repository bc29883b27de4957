//go:build unix

// Package faulttest runs three processes of an example through crashes, pauses and restarts.
package faulttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// A Setup is a database and a placement.
type Setup struct {
	Store, Placement string
	Restart          func() error // crashes and restarts the database; nil for SQLite
	// Isolated gives each node a network namespace, and links through the store. The node must call
	// [OpenBridges], and can then reach the address Service.
	Isolated bool
	Relayed  bool // links through the store, without a namespace
	Service  string
}

// EachSetup runs f in parallel on SQLite and PostgreSQL, with each placement.
func EachSetup(t *testing.T, f func(*testing.T, Setup)) {
	t.Helper()
	EachStore(t, "coordinator", f)
	EachStore(t, "ring", f)
}

// EachStore is EachSetup for one placement.
func EachStore(t *testing.T, placement string, f func(*testing.T, Setup)) {
	t.Helper()
	t.Run("sqlite/"+placement, func(t *testing.T) {
		t.Parallel()
		f(t, Setup{Store: "sqlite:" + filepath.Join(t.TempDir(), "db"), Placement: placement})
	})
	t.Run("postgres/"+placement, func(t *testing.T) {
		t.Parallel()
		server := postgrestest.New(t)
		url := server.URL()
		if placement == "ring" {
			url = server.PgBouncer(t, "transaction")
		}
		f(t, Setup{Store: url, Placement: placement, Restart: server.Restart})
	})
}

// NodeVariable is set in the environment of the nodes. Their standard input ends with the test.
const NodeVariable = "FAULT_TEST_NODE"

// A process is a node that is restarted whenever it exits.
type process struct {
	http    string
	manage  string
	prepare func(*exec.Cmd)
	pinned  bool // Replace keeps its program
	program atomic.Pointer[string]
	current atomic.Pointer[os.Process]
	store   atomic.Pointer[string]
	held    sync.Mutex // while it is locked, the node is not started
}

func (p *process) supervise(t *testing.T, args []string, log io.Writer) {
	for ; t.Context().Err() == nil; time.Sleep(time.Second) {
		p.held.Lock()
		cmd := exec.CommandContext(t.Context(), *p.program.Load(), args...)
		if store := *p.store.Load(); store != "" { // an empty value would undo a database in args
			cmd.Args = append(cmd.Args, "-store", store)
		}
		cmd.Env, cmd.Stderr = append(os.Environ(), NodeVariable+"=1"), log
		p.prepare(cmd)
		_, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err == nil {
			p.current.Store(cmd.Process)
		}
		p.held.Unlock()
		if err == nil {
			_ = cmd.Wait() // killed by the test
		}
	}
}

func (p *process) isRunning() bool { return p.current.Load().Signal(syscall.Signal(0)) == nil }

func (p *process) waits(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.manage+"/why", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}

var lastPort atomic.Int32

// portLocks keeps a UDP socket open for each address of this process. The ranges of two test processes can
// overlap, and the TCP port alone looks free until its node has started.
var portLocks sync.Map

// freeAddress avoids ephemeral ports, which a connection might take while a node restarts.
func freeAddress() string {
	for {
		address := fmt.Sprint("127.0.0.1:", 11000+os.Getpid()%173*50+int(lastPort.Add(1)))
		lock, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		portLocks.Store(address, lock)
		l, err := net.Listen("tcp", address)
		if err == nil {
			_ = l.Close() // nothing was written
			return address
		}
	}
}

// A Cluster is three supervised processes.
type Cluster struct {
	// Probes are paths that every node must answer before the next fault.
	Probes []string

	t     *testing.T
	setup Setup
	nodes [3]process

	explained sync.Once // by the first request that gets no answer
}

// Start runs the node command of a program until the test ends.
func Start(t *testing.T, program string, s Setup, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, setup: s}
	log, err := os.Create(filepath.Join(t.ArtifactDir(), "nodes.log"))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		_ = log.Close() // only the nodes wrote to it
	})
	for i := range c.nodes {
		p := &c.nodes[i]
		p.http, p.manage = freeAddress(), freeAddress()
		p.program.Store(&program)
		p.store.Store(&s.Store)
		args := []string{"node", fmt.Sprint(i), "-http", p.http, "-manage", p.manage, "-placement", s.Placement}
		if s.Isolated {
			p.prepare, args = isolate(t, p.http, p.manage, s.Service), append(args, "-links", "store")
		} else if s.Relayed {
			p.prepare, args = func(*exec.Cmd) {}, append(args, "-links", "store")
		} else {
			p.prepare, args = func(*exec.Cmd) {}, append(args, "-listen", freeAddress())
		}
		running.Go(func() { p.supervise(t, slices.Concat(args, flags), log) })
	}
	return c
}

// Addresses returns those of a node's HTTP API and of its management API.
func (c *Cluster) Addresses(node int) (api, manage string) {
	return c.nodes[node].http, c.nodes[node].manage
}

// PIDs returns the IDs of the latest processes.
func (c *Cluster) PIDs() (all [3]int) {
	for i := range c.nodes {
		all[i] = c.nodes[i].current.Load().Pid
	}
	return all
}

// Request tries random nodes until one gives a definite answer, decodes that into result and
// returns its status. It is a GET if body is empty, and otherwise a POST with an idempotency key.
func (c *Cluster) Request(path, key, body string, result any) (status int) {
	return c.request(c.nodes[:], path, key, body, result)
}

// RequestVia is Request through one node.
func (c *Cluster) RequestVia(node int, path, key, body string, result any) (status int) {
	return c.request(c.nodes[node:node+1], path, key, body, result)
}

func (c *Cluster) request(via []process, path, key, body string, result any) (status int) {
	client, method := http.Client{Timeout: 2 * time.Second}, http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	attempts := map[string]int{} // by node and outcome
	for began := time.Now(); time.Since(began) < 2*time.Minute && !c.t.Failed(); time.Sleep(50 * time.Millisecond) {
		node := via[rand.IntN(len(via))].http
		r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+node+path, strings.NewReader(body))
		if err != nil {
			break
		}
		r.Header.Set("Content-Type", "application/json")
		if key != "" {
			r.Header.Set("Idempotency-Key", key)
		}
		resp, err := client.Do(r)
		if err != nil {
			attempts[fmt.Sprint(node, " ", errors.Unwrap(err))]++
			continue
		}
		attempts[node+" "+resp.Status]++
		err = json.NewDecoder(resp.Body).Decode(result)
		if resp.Body.Close() == nil && err == nil && resp.StatusCode < http.StatusInternalServerError {
			return resp.StatusCode
		}
	}
	c.explained.Do(c.logWaits)
	c.t.Errorf("%s %s: no answer after these attempts: %v", method, path, attempts)
	return 0
}

// logWaits logs what each node is waiting for.
func (c *Cluster) logWaits() {
	for i := range c.nodes {
		waits, err := c.nodes[i].waits(c.t.Context())
		c.t.Logf("/why of node %d: %.8000s (error: %v)", i, waits, err)
	}
}

// Recovered waits until every node answers every probe, and lets some traffic pass.
func (c *Cluster) Recovered(after string) {
	began := time.Now()
	for i := range c.nodes {
		for _, path := range c.Probes {
			c.request(c.nodes[i:i+1], path, "", "", new(struct{}))
		}
	}
	c.t.Logf("available %v after %s", time.Since(began).Round(time.Millisecond), after)
	time.Sleep(time.Second)
}

// Restart sends a signal to some nodes and waits until they are back.
func (c *Cluster) Restart(signal syscall.Signal, nodes ...int) {
	old := map[int]*os.Process{}
	for _, i := range nodes {
		old[i] = c.nodes[i].current.Load()
		_ = old[i].Signal(signal) // it may have exited
	}
	for i, p := range old {
		for c.nodes[i].current.Load() == p {
			time.Sleep(20 * time.Millisecond)
		}
	}
	c.Recovered(fmt.Sprint(signal, nodes))
}

// Freeze stops a node's process while during runs, and waits until the cluster has recovered.
func (c *Cluster) Freeze(node int, during func()) {
	paused := c.nodes[node].current.Load()
	_ = paused.Signal(syscall.SIGSTOP)      // it may have exited
	evicted := time.After(12 * time.Second) // long enough to be evicted and replaced
	during()
	<-evicted
	_ = paused.Signal(syscall.SIGCONT)
	c.Recovered("SIGSTOP")
}

// Replace is Restart for one node, which comes back as another program.
func (c *Cluster) Replace(node int, program string, signal syscall.Signal) {
	if !c.nodes[node].pinned {
		c.nodes[node].program.Store(&program)
	}
	c.Restart(signal, node)
}

// FullStop sends a signal to all nodes, waits until all have exited, and then starts them as another program.
func (c *Cluster) FullStop(program string, signal syscall.Signal) {
	for i := range c.nodes {
		p := &c.nodes[i]
		p.held.Lock()
		p.program.Store(&program)
		_ = p.current.Load().Signal(signal) // it may have exited
	}
	for i := range c.nodes {
		for c.nodes[i].isRunning() {
			time.Sleep(20 * time.Millisecond)
		}
	}
	for i := range c.nodes {
		c.nodes[i].held.Unlock()
	}
	c.Recovered(fmt.Sprint("a full stop with ", signal))
}

// MoveStore sends a signal to all nodes, calls move, and then lets them start on another store.
func (c *Cluster) MoveStore(signal syscall.Signal, store string, move func()) {
	for i := range c.nodes {
		p := &c.nodes[i]
		p.held.Lock()
		p.store.Store(&store)
		_ = p.current.Load().Signal(signal) // it may have exited
	}
	move()
	for i := range c.nodes {
		c.nodes[i].held.Unlock()
	}
	c.Recovered("a change of the store")
}

// Pin replaces a node with a program that it then keeps through all upgrades.
func (c *Cluster) Pin(node int, program string) {
	c.nodes[node].pinned = false
	c.Replace(node, program, syscall.SIGTERM)
	c.nodes[node].pinned = true
}

// Faults kills one node, pauses another, restarts each in turn and crashes the database.
func (c *Cluster) Faults() { c.FaultsWithUpgrade(*c.nodes[0].program.Load()) }

// FaultsWithUpgrade is Faults with a rolling restart onto another program.
func (c *Cluster) FaultsWithUpgrade(program string) {
	time.Sleep(time.Second)
	c.Restart(syscall.SIGKILL, 0)
	c.Freeze(1, func() {})
	for i := range c.nodes {
		c.Replace(i, program, syscall.SIGTERM)
	}
	for i := range c.nodes {
		if c.nodes[i].pinned { // it may have taken all shards, so that no work has reached the new program
			c.Restart(syscall.SIGTERM, i)
		}
	}
	if c.setup.Restart != nil {
		if err := c.setup.Restart(); err != nil {
			c.t.Error(err)
		}
		c.Recovered("database crash")
	}
}

// Eventually fails the test unless check succeeds within a minute.
func (c *Cluster) Eventually(check func() error) {
	c.t.Helper()
	err := check()
	for began := time.Now(); err != nil && time.Since(began) < time.Minute && !c.t.Failed(); err = check() {
		time.Sleep(200 * time.Millisecond)
	}
	if err != nil {
		c.t.Error(err)
	}
}
