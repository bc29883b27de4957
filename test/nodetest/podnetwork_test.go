//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/transport"
)

func TestRefusedConnectionsDownNobodyWhileLinksWork(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		allPairs := func(f func(from, to troupe.Address)) {
			for _, a := range nodes {
				for _, b := range nodes {
					f(a.ID().Address, b.ID().Address)
				}
			}
		}
		time.Sleep(5 * time.Second)
		allPairs(w.net.Refuse)
		time.Sleep(30 * time.Second)
		w.wantPaused(false, nodes)
		if why := nodes[0].Why().String(); !strings.Contains(why, "refuses new connections") {
			t.Errorf("Why does not mention the listener:\n%s", why)
		}
		allPairs(w.net.Heal)
		w.sees(time.Second, nodes, nodes)
	})
}

type records struct {
	discover.Resolver
	ips []netip.Addr
}

func (r records) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return r.ips, nil
}

func withRecords(ips []netip.Addr) func(*troupe.Config) {
	return func(c *troupe.Config) {
		c.Seeds, c.RequiredContacts = nil, 2
		c.Contacts = discover.DNS{Name: "pods.example", Port: 2552, Resolver: records{ips: ips}}
	}
}

func TestDualStackRecordsCountOncePerNode(t *testing.T) {
	for _, hosts := range [][]string{
		{"192.0.2.1", "192.0.2.2", "192.0.2.3"},
		{"[2001:db8::1]", "[2001:db8::2]", "[2001:db8::3]"},
		{"192.0.2.1", "[2001:db8::2]", "192.0.2.3"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			var ips []netip.Addr
			for i := 1; i <= 5; i++ {
				ips = append(ips, netip.MustParseAddr(fmt.Sprint("192.0.2.", i)), netip.MustParseAddr(fmt.Sprint("2001:db8::", i)))
			}
			nodes := []*troupe.Node{w.startWith(hosts[0], withRecords(ips)), w.startWith(hosts[1], withRecords(ips))}
			time.Sleep(20 * time.Second)
			if len(nodes[0].View().Members) > 0 {
				t.Fatalf("%v: two of five pods formed a cluster", hosts)
			}
			nodes = append(nodes, w.startWith(hosts[2], withRecords(ips)))
			w.sees(20*time.Second, nodes, nodes)
		})
	}
}

func TestEmptyLookupIsExplained(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.startWith("n1", withRecords(nil))
		time.Sleep(time.Second)
		why := n.Why().String()
		if !strings.Contains(why, "dns:pods.example:2552 is empty") || !strings.Contains(why, "publishNotReadyAddresses") {
			t.Errorf("Why does not explain the lookup:\n%s", why)
		}
	})
}

func TestFirstSeedBehindASidecar(t *testing.T) {
	sidecar := listener(t)
	t.Cleanup(func() { _ = sidecar.Close() })
	go func() {
		for conn, err := sidecar.Accept(); err == nil; conn, err = sidecar.Accept() {
			_ = conn.Close()
		}
	}()
	start := func(mesh bool, secret transport.Secret, timeout time.Duration) *troupe.Node {
		own := listener(t)
		n, err := troupe.Start(t.Context(), troupe.Config{
			Listen: own.Addr().String(), Seeds: []string{own.Addr().String(), sidecar.Addr().String()},
			Transport: transport.TCP{ListenTCP: func(context.Context, netip.AddrPort) (net.Listener, error) { return own, nil }},
			Times:     troupe.Times{SeedTimeout: timeout, JoinRetry: 50 * time.Millisecond},
			Secret:    secret, NoCrashDetection: mesh, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		return n
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, secret := range []transport.Secret{"", "a secret of the test cluster"} {
		if err := start(true, secret, 300*time.Millisecond).WhenUp(ctx); err != nil {
			t.Fatal(err)
		}
		for n := start(false, secret, time.Minute); !strings.Contains(n.Why().String(), "NoCrashDetection"); time.Sleep(10 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("Why does not name the setting:\n%s", n.Why())
			}
		}
	}
}

type registry struct {
	discover.Static
	failing *atomic.Bool
}

func (registry) Complete() bool { return true }

func (r registry) Find(ctx context.Context) ([]discover.Address, error) {
	if r.failing.Load() {
		return nil, errors.New("permission denied")
	}
	return r.Static.Find(ctx)
}

func TestRegistryBootstrapsOnlyWhenAllListedNodesAgree(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		r := registry{discover.Static{"n1:2552", "n2:2552", "n3:2552"}, new(atomic.Bool)}
		use := func(c *troupe.Config) { c.Seeds, c.Contacts = nil, r }
		nodes := []*troupe.Node{w.startWith("n1", use), w.startWith("n2", use)}
		wantWaiting := func(text string) {
			time.Sleep(20 * time.Second)
			if why := nodes[0].Why(); why.Status != 0 || !strings.Contains(why.String(), text) {
				t.Fatalf("want no cluster because of %q:\n%s", text, why)
			}
		}
		wantWaiting("all listed nodes")
		r.failing.Store(true)
		nodes = append(nodes, w.startWith("n3", use))
		wantWaiting("permission denied")
		r.failing.Store(false)
		w.sees(20*time.Second, nodes, nodes)
	})
}
