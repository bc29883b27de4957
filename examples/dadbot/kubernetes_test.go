//go:build acceptance

package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

func TestKubernetesDeployment(t *testing.T) {
	api := servertest.StartKubernetes(t)
	api.StartControllers(t)
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", fmt.Sprint(api.Port))
	t.Run("bootstrap and rolling update", func(t *testing.T) { t.Parallel(); rollPods(t, deploy(t, api, 1, 5)) })
	t.Run("even partition", func(t *testing.T) { t.Parallel(); splitPods(t, deploy(t, api, 2, 4)) })
}

func rollPods(t *testing.T, k *kubelet) {
	k.awaitCluster(5)
	if status, _, err := get(k.all[0].manage + "/why"); status != http.StatusUnauthorized {
		t.Errorf("/why without the token: %d, %v", status, err)
	}
	k.kubectl("get", "networkpolicy", "troupe")
	k.traffic = startTraffic(k.all)
	k.kubectl("rollout", "restart", "deployment/troupe")
	for n := 6; n <= 10; n++ {
		k.runUntil("the next pod starts", func() error { return wantCount("pods", min(n, len(k.all)), n) })
	}
	k.awaitCluster(5)
	k.kubectl("rollout", "undo", "deployment/troupe")
	k.runUntil("a pod of the first template has the third revision", func() error {
		template := strings.Split(k.all[0].name, "-")[1]
		_, body, _ := k.all[len(k.all)-1].inspect("/cluster/overview")
		if !strings.Contains(body, `"2.0.0+k8s.`) || !strings.Contains(body, `"3.0.0+k8s.`+template) {
			return fmt.Errorf("the overview is %.300s", body)
		}
		return nil
	})
	k.traffic.end()
	wantNone(t, "failed request", k.traffic.refused)
	eventually(t, "every message is in a joke", func() error { return readLedger(t, k.all).lost(time.Time{}) })
	l := readLedger(t, k.all)
	wantNone(t, "in more than one joke", l.doubled())
	wantNone(t, "two Dads at a time", l.rivals(nil))
	if n := len(l.accepted(time.Time{})); n != len(k.traffic.due) || n < 1000 {
		t.Errorf("%d of %d requests were accepted", n, len(k.traffic.due))
	}
	t.Logf("%d requests", len(k.traffic.due))
}

// splitPods puts a proxy before each pod. Links are plain, so that it can see who is calling.
func splitPods(t *testing.T, k *kubelet) {
	var split atomic.Bool
	crosses := func(hello []byte) bool {
		names := func(i int) bool { return bytes.Contains(hello, []byte(k.ip(i))) }
		return split.Load() && (names(0) || names(1)) && (names(2) || names(3))
	}
	k.editArgs = func(ip string, args []string) []string {
		public, private := fmt.Sprint(ip, ":", k.ports[0]), freePorts(t, 1)[0]
		startLinkProxy(t, public, private, crosses)
		args = slices.DeleteFunc(args, func(a string) bool { return strings.HasPrefix(a, "-secret") || strings.HasPrefix(a, "-listen") })
		return append(args, "-listen", private, "-advertise", public)
	}
	k.awaitCluster(4)
	split.Store(true)
	var alive []*process
	eventually(t, "one side has stopped", func() error {
		alive = slices.DeleteFunc(slices.Clone(k.all), (*process).hasExited)
		return wantCount("survivors", len(alive), 2)
	})
	if !slices.Equal(alive, k.all[:2]) && !slices.Equal(alive, k.all[2:]) {
		t.Fatal("the survivors are not one side")
	}
	for _, p := range k.all {
		if !slices.Contains(alive, p) {
			p.wantExit(t, exitFailure)
			defer func(next *process) {
				if _, body, err := next.inspect("/why"); !strings.Contains(body, "all listed nodes") {
					t.Errorf("a restarted loser is not waiting for the winners: %s %v", body, err)
				}
			}(p.again(t))
		}
	}
	after(10 * time.Second) // long enough for the losers to bootstrap
	for _, p := range alive {
		eventually(t, "the winners are a cluster", func() error { return p.sees(2) })
	}
	leases := k.kubectl("get", "leases")
	if !slices.ContainsFunc(strings.Split(leases, "\n"), func(line string) bool {
		return !strings.Contains(line, "probe") && strings.Contains(line, alive[0].listen)
	}) {
		t.Errorf("the winners' leader does not hold the Lease:\n%s", leases)
	}
}

type linkWriter func([]byte) (int, error)

func (w linkWriter) Write(b []byte) (int, error) { return w(b) }

// startLinkProxy forwards connections, and discards their data while drops reports true for their
// first bytes. Like a sidecar, it accepts and then closes a connection to a dead process.
func startLinkProxy(t *testing.T, from, to string, drops func(hello []byte) bool) {
	l, err := net.Listen("tcp", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	forward := func(in net.Conn) {
		defer in.Close()
		out, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		hello := make([]byte, 1024)
		n, _ := in.Read(hello)
		pipe := func(dst net.Conn, src io.Reader) {
			defer dst.Close()
			_, _ = io.Copy(linkWriter(func(b []byte) (int, error) {
				if drops(hello) {
					return len(b), nil
				}
				return dst.Write(b)
			}), src)
		}
		go pipe(out, io.MultiReader(bytes.NewReader(hello[:n]), in))
		pipe(in, out)
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go forward(in)
		}
	}()
}
