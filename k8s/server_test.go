//go:build acceptance

package k8s_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/internal/testing/verdicttest"
	"github.com/troupe-go/troupe/k8s"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

type api struct {
	*servertest.Kubernetes
	account string
}

func (a api) client() *k8s.Client {
	return must(k8s.New(k8s.Config{Server: a.URL, AccountDir: a.account}))
}

func TestKubernetesAPI(t *testing.T) {
	a := api{Kubernetes: servertest.StartKubernetes(t)}
	a.Kubectl(t, "apply", "-f", "../deploy/kubernetes/rbac.yaml")
	a.Kubectl(t, "create", "serviceaccount", "default")
	a.account = a.Account(t, "default", "troupe")
	t.Run("running", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T){
			"pods": a.pods, "expiry": a.expiry, "contention": a.contention, "permissions": a.permissions,
			"lost responses": a.lostResponses, "singleton": a.singleton, "write permissions": a.writePermissions,
			"verdict log": a.verdictLog,
			"cleanup":     a.cleanup, "cleanup races": a.cleanupRace, "cleanup refused": a.cleanupRefused, "cleanup hangs": a.cleanupHangs,
		} {
			t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
		}
	})
	leases := a.client().Leases()
	acquire(t, leases, "restart", "a", time.Hour, 1)
	a.Server.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := leases.Renew(ctx, "restart", "a", 1, time.Hour); !errors.Is(err, store.ErrUnknown) {
		t.Errorf("Renew without a server = %v, want ErrUnknown", err)
	}
	a.Server.Start(t)
	if _, err := leases.Renew(t.Context(), "restart", "a", 1, time.Hour); err != nil {
		t.Errorf("Renew after the restart: %v", err)
	}
}

func acquire(t *testing.T, l store.Leases, name, owner string, ttl time.Duration, want store.Token) {
	t.Helper()
	if h, err := l.Acquire(t.Context(), name, owner, ttl); err != nil || h.Owner != owner || h.Token != want {
		t.Fatalf("Acquire(%q, %q) = %+v, %v; want token %d", name, owner, h, err, want)
	}
}

func (a api) pods(t *testing.T) {
	for i, pod := range [][2]string{{"app=shop", "Running"}, {"app=shop", "Failed"}, {"app=other", "Running"}} {
		name := fmt.Sprint("p", i)
		a.Kubectl(t, "run", name, "--image", "none", "-l", pod[0])
		a.Kubectl(t, "patch", "pod", name, "--subresource", "status", "--type", "merge", "-p",
			fmt.Sprintf(`{"status":{"phase":%q,"podIP":"127.0.0.%d"}}`, pod[1], i+1))
	}
	if found, err := a.client().Pods("app in (shop, x),!y", 7).Find(t.Context()); fmt.Sprint(found, err) != "[127.0.0.1:7] <nil>" {
		t.Errorf("Find = %v, %v; want the running pod", found, err)
	}
}

func (a api) expiry(t *testing.T) {
	first, second := a.client().Leases(), a.client().Leases()
	name := strings.Repeat("Größe/", 60)
	acquire(t, first, name, "a", time.Second, 1)
	acquire(t, second, strings.ToLower(name), "b", time.Second, 1)
	if _, err := second.Acquire(t.Context(), name, "b", time.Hour); !errors.Is(err, store.ErrHeld) {
		t.Fatalf("Acquire of a held lease = %v", err)
	}
	time.Sleep(time.Second)
	if _, err := first.Renew(t.Context(), name, "a", 1, time.Hour); !errors.Is(err, store.ErrLeaseLost) {
		t.Errorf("Renew of an expired lease = %v", err)
	}
	acquire(t, second, name, "b", time.Hour, 2)
	must(0, first.Release(t.Context(), name, "a", 1))
	acquire(t, second, name, "b", time.Hour, 2)
	for range 2 {
		if h, err := first.Holder(t.Context(), name); err != nil || h.Owner != "b" {
			t.Errorf("Holder = %+v, %v; want b", h, err)
		}
	}
}

func (a api) contention(t *testing.T) {
	for token := store.Token(1); token <= 5; token++ {
		var all sync.WaitGroup
		winners := make(chan string, 6)
		for i := range cap(winners) {
			all.Go(func() {
				if h, err := a.client().Leases().Acquire(t.Context(), "race", fmt.Sprint(i), time.Hour); err == nil {
					winners <- h.Owner
				} else if !errors.Is(err, store.ErrHeld) {
					t.Error(err)
				}
			})
		}
		if all.Wait(); len(winners) != 1 {
			t.Fatalf("%d winners of token %d", len(winners), token)
		}
		must(0, a.client().Leases().Release(t.Context(), "race", <-winners, token))
	}
}

func (a api) permissions(t *testing.T) {
	a.account = a.Account(t, "default", "default")
	c := a.client()
	_, podErr := c.Pods("a=b", 1).Find(t.Context())
	_, leaseErr := c.Leases().Holder(t.Context(), "x")
	for want, err := range map[string]error{`"list" on "pods"`: podErr, `"get" on "leases"`: leaseErr} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
	write(a.account, "token", a.Kubectl(t, "create", "token", "troupe"))
	acquire(t, c.Leases(), "rotated", "a", time.Hour, 1)
}

// writePermissions checks that a node reports a missing permission before it needs the lease.
func (a api) writePermissions(t *testing.T) {
	for missing, verbs := range map[string]string{"create": "get,update", "update": "get,create"} {
		name := "no-" + missing
		a.Kubectl(t, "create", "serviceaccount", name)
		a.Kubectl(t, "create", "role", name, "--verb", verbs, "--resource", "leases")
		a.Kubectl(t, "create", "rolebinding", name, "--role", name, "--serviceaccount", "default:"+name)
		a.account = a.Account(t, "default", name)
		n := must(troupe.Start(t.Context(), troupe.Config{Name: name, Leases: a.client().Leases(), Log: slog.New(slog.DiscardHandler)}))
		defer n.Kill()
		want := fmt.Sprintf(`allows %q on "leases"`, missing)
		for began := time.Now(); !strings.Contains(n.Why().String(), want); time.Sleep(50 * time.Millisecond) {
			if time.Since(began) > 30*time.Second {
				t.Fatalf("without %s, Why = %v", missing, n.Why())
			}
		}
	}
	if leases := a.Kubectl(t, "get", "leases"); strings.Contains(leases, "troupe-no-") {
		t.Errorf("the check created a lease:\n%s", leases)
	}
}

// lostResponses applies every third write and reports it as failed.
func (a api) lostResponses(t *testing.T) {
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(a.URL)))
	proxy.Transport = a.Transport
	var writes atomic.Int32
	config, stop := stubServer(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && writes.Add(1)%3 == 1 {
			defer w.WriteHeader(http.StatusGatewayTimeout)
			w = httptest.NewRecorder()
		}
		proxy.ServeHTTP(w, r)
	})
	defer stop()
	write(config.AccountDir, "token", a.Kubectl(t, "create", "token", "troupe"))
	leases := must(k8s.New(config)).Leases()
	for token := store.Token(1); token <= 3; token++ {
		acquire(t, leases, "lossy", "a", time.Hour, token)
		must(leases.Renew(t.Context(), "lossy", "a", token, time.Hour))
		must(0, leases.Release(t.Context(), "lossy", "a", token))
	}
}

func (a api) verdictLog(t *testing.T) {
	verdicttest.Run(t, func(*testing.T) store.Leases { return a.client().Leases() }, verdicttest.OnlyLeases)
}

type tick struct{}

func (a api) singleton(t *testing.T) {
	tokens := make(chan store.Token, 16)
	cluster := troupetest.New(t, 3, func(n *troupe.Node) (*singleton.Singleton[tick], error) {
		return singleton.Join(n, singleton.Type[tick]{
			Name: "clock", Protocol: wire.MustProtocol[tick](wire.Message("tick", tick{})),
			Lease: a.client().Leases(), LeaseTTL: 5 * time.Second,
			StartLeased: func(_ *actor.Ctx[tick], held func() (store.Token, bool)) (actor.Behavior[tick], error) {
				token, _ := held()
				tokens <- token
				return func(*actor.Ctx[tick], tick) error { return nil }, nil
			},
		})
	})
	first := <-tokens
	cluster.Kill(0)
	if second := <-tokens; first == 0 || second <= first {
		t.Errorf("tokens %d and %d, want them to increase", first, second)
	}
}
