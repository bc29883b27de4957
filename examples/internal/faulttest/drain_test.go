//go:build acceptance && unix

package faulttest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

const manageToken = "the-management-token-of-the-test-cluster"

// TestWorkloadWithDrainsAndPins drains, resumes, pins to and restarts nodes. Calls are never retried, so a lost one
// fails the test.
func TestWorkloadWithDrainsAndPins(t *testing.T) {
	for _, placement := range []string{"coordinator", "ring"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			startOperator(t, workloadProgram(t, "current"), placement).operate(placement == "coordinator")
		})
	}
}

// An operator changes a cluster through its management API, while clients call it.
type operator struct {
	*faulttest.Cluster
	t          *testing.T
	restarting [3]sync.RWMutex // locked while a node must get no calls
}

func startOperator(t *testing.T, program, placement string) *operator {
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(manageToken), 0o600); err != nil {
		t.Fatal(err)
	}
	setup := faulttest.Setup{Store: postgrestest.New(t).URL(), Placement: placement}
	o := &operator{Cluster: faulttest.Start(t, program, setup, "-manage-token-file", tokenFile), t: t}
	o.Probes = []string{"/ledgers/0"}
	o.Recovered("start")
	return o
}

// operate works on the two younger nodes, and then restarts the oldest one.
func (o *operator) operate(canPin bool) {
	oldest := o.oldest()
	second, third := (oldest+1)%3, (oldest+2)%3
	stop := o.startClients()
	defer stop()

	for _, node := range []int{second, third} {
		o.drain(node)
		o.resume(node)
		if canPin {
			o.pin(o.shards(oldest)[0], node)
		}
	}
	o.restart(third)
	o.restart(second)

	// The drain must outlast the oldest member, which is the coordinator if there is one.
	o.drain(second)
	o.restart(oldest)
	if shards := o.shards(second); len(shards) > 0 {
		o.t.Errorf("the drained node has got the shards %v", shards)
	}
	o.resume(second)
	for node := range o.restarting {
		o.Eventually(func() error { return errors.Join(o.waitsForNothing(node), o.ready(node)) })
	}
}

func (o *operator) drain(node int) {
	o.put(node, "/cluster/members/"+o.address(node), url.Values{"operation": {"Drain"}})
	o.await(node, "no shard", func(shards []string) bool { return len(shards) == 0 })
	o.Eventually(func() error { return o.waitsForNothing(node) })
	if o.ready(node) == nil {
		o.t.Errorf("the drained node %d is ready", node)
	}
}

func (o *operator) resume(node int) {
	o.put(node, "/cluster/members/"+o.address(node), url.Values{"operation": {"Resume"}})
	o.await(node, "some shards", func(shards []string) bool { return len(shards) > 0 })
}

func (o *operator) pin(shard string, node int) {
	o.put(node, "/cluster/shards/ledger/"+shard, url.Values{"operation": {"Move"}, "to": {o.address(node)}})
	o.await(node, "shard "+shard, func(shards []string) bool { return slices.Contains(shards, shard) })
}

// restart makes a node leave and join again.
func (o *operator) restart(node int) {
	o.restarting[node].Lock()
	defer o.restarting[node].Unlock()
	o.Restart(syscall.SIGTERM, node)
}

// await waits until a node's shards are as wanted.
func (o *operator) await(node int, want string, holds func(shards []string) bool) {
	began := time.Now()
	o.Eventually(func() error {
		if shards := o.shards(node); !holds(shards) {
			return fmt.Errorf("node %d has the shards %v, want %s", node, shards, want)
		}
		return nil
	})
	o.t.Logf("node %d has %s after %v", node, want, time.Since(began).Round(time.Millisecond))
}

func (o *operator) waitsForNothing(node int) error {
	var why struct{ Waits []manage.Wait }
	o.get(node, "/why", &why)
	if len(why.Waits) > 0 {
		return fmt.Errorf("node %d waits: %+v", node, why.Waits)
	}
	return nil
}

func (o *operator) ready(node int) error {
	_, address := o.Addresses(node)
	return o.send(http.MethodGet, address, "/ready", "", nil)
}

func (o *operator) shards(node int) (names []string) {
	var hosted struct{ Regions []manage.Shard }
	o.get(node, "/cluster/shards/ledger", &hosted)
	for _, s := range hosted.Regions {
		names = append(names, s.ShardID)
	}
	return names
}

func (o *operator) members(node int) (m struct{ SelfNode, Oldest string }) {
	o.get(node, "/cluster/members", &m)
	return m
}

// address returns a node's address as CLUSTER@HOST:PORT.
func (o *operator) address(node int) string {
	_, address, _ := strings.Cut(o.members(node).SelfNode, "://")
	return address
}

func (o *operator) oldest() int {
	for node := range o.restarting {
		if m := o.members(node); m.SelfNode == m.Oldest {
			return node
		}
	}
	o.t.Fatal("no node is the oldest member")
	return 0
}

// startClients calls ledgers through all nodes until stop is called. A ledger has one client, so the
// answer to its nth call must be n.
func (o *operator) startClients() (stop func()) {
	var clients sync.WaitGroup
	var stopped atomic.Bool
	for client := range 6 {
		clients.Go(func() {
			calls := map[string]int{}
			for n := 0; !stopped.Load() && !o.t.Failed(); n++ {
				ledger := fmt.Sprint(client, "-", n%16)
				calls[ledger]++
				call := op{Client: fmt.Sprint(client), Kind: "call", Ledger: ledger, N: n}
				if position, err := o.callOnce(call); err != nil || position != calls[ledger] {
					o.t.Errorf("call %d of ledger %s was answered with %d, %v", calls[ledger], ledger, position, err)
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	return func() {
		stopped.Store(true)
		clients.Wait()
	}
}

// callOnce sends a call to a node that is not restarting. At most one is.
func (o *operator) callOnce(call op) (position int, _ error) {
	node := call.N % 3
	for !o.restarting[node].TryRLock() {
		node = (node + 1) % 3
	}
	defer o.restarting[node].RUnlock()
	body, _ := json.Marshal(call) // cannot fail
	api, _ := o.Addresses(node)
	var answer struct{ Value int }
	err := o.send(http.MethodPost, api, "/perform", string(body), &answer)
	return answer.Value, err
}

func (o *operator) get(node int, path string, result any) {
	_, address := o.Addresses(node)
	if err := o.send(http.MethodGet, address, path, "", result); err != nil {
		o.t.Fatal(err)
	}
}

func (o *operator) put(node int, path string, form url.Values) {
	_, address := o.Addresses(node)
	if err := o.send(http.MethodPut, address, path, form.Encode(), nil); err != nil {
		o.t.Fatal(err)
	}
}

// send makes one request, and decodes its JSON answer unless result is nil. Only status 200 is a success.
func (o *operator) send(method, address, path, body string, result any) error {
	r, err := http.NewRequestWithContext(o.t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+manageToken)
	if method == http.MethodPut {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	client := http.Client{Timeout: 30 * time.Second}
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, answer)
	case result == nil:
		return nil
	}
	return json.Unmarshal(answer, result)
}
