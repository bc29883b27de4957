//go:build full || acceptance

package nodetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/certtest"
)

// A namedNetwork has nodes that advertise IP addresses, and DNS names for them.
type namedNetwork struct {
	*world
	proxy proxyNetwork
	names sync.Map // from a name, or "NODE NAME" for one node's stale record, to []string
}

func onNamedNetwork(t *testing.T, seeds []string, test func(*testing.T, *namedNetwork)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) {
		w.seeds = seeds
		test(t, &namedNetwork{world: w})
	})
}

func (w *namedNetwork) name(name string, ips ...string) { w.names.Store(name, ips) }

func (w *namedNetwork) startAt(ip string, changes ...func(*troupe.Config)) *troupe.Node {
	w.t.Helper()
	return w.startWith(ip, func(c *troupe.Config) {
		w.proxy.attach(c)
		tcp := c.Transport.(transport.TCP)
		tcp.LookupNetIP = func(_ context.Context, host string) (ips []netip.Addr, _ error) {
			record, found := w.names.Load(ip + " " + host)
			if !found {
				record, found = w.names.Load(host)
			}
			if !found {
				return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
			}
			for _, text := range record.([]string) {
				ips = append(ips, netip.MustParseAddr(text))
			}
			return ips, nil
		}
		c.Transport, c.Seeds = tcp, w.seeds
		for _, change := range changes {
			change(c)
		}
	})
}

// startNamed starts three nodes, whose names exist only once they run. The first seed is the last.
func (w *namedNetwork) startNamed(gap time.Duration, changes ...func(*troupe.Config)) []*troupe.Node {
	nodes := make([]*troupe.Node, 3)
	for i := 2; i >= 0; i-- {
		ip := fmt.Sprint("192.0.2.", i+1)
		nodes[i] = w.startAt(ip, changes...)
		w.name(fmt.Sprint("pod", i), ip, fmt.Sprint("2001:db8::", i+1))
		time.Sleep(gap)
	}
	return nodes
}

var podNames = []string{"pod0:2552", "pod1:2552", "pod2:2552"}

func TestSeedsAreNamesOfNodesThatAdvertiseIPAddresses(t *testing.T) {
	for name, setup := range map[string]func(*testing.T) func(*troupe.Config){
		"seeds":    func(*testing.T) func(*troupe.Config) { return func(*troupe.Config) {} },
		"one seed": func(*testing.T) func(*troupe.Config) { return func(c *troupe.Config) { c.Seeds = podNames[:1] } },
		"contacts": func(*testing.T) func(*troupe.Config) {
			return func(c *troupe.Config) { c.Seeds, c.Contacts = nil, discover.Static(podNames) }
		},
		"a store": func(*testing.T) func(*troupe.Config) {
			db := store.NewMemory()
			return func(c *troupe.Config) { c.Store = db }
		},
		"a secret": func(*testing.T) func(*troupe.Config) {
			return func(c *troupe.Config) { c.Secret, c.Insecure = "what only the nodes know", false }
		},
		"certificates for IP addresses": func(t *testing.T) func(*troupe.Config) {
			authority := certtest.NewAuthority(t)
			return func(c *troupe.Config) {
				f := authority.Issue(t, netip.MustParseAddrPort(c.Listen).Addr().String())
				c.TLS, c.Insecure = &transport.TLS{CertFile: f.Cert, KeyFile: f.Key, CAFile: f.CA}, false
			}
		},
	} {
		for _, gap := range []time.Duration{0, 1300 * time.Millisecond, 20 * time.Second} {
			t.Run(fmt.Sprint(name, "/", gap), func(t *testing.T) {
				onNamedNetwork(t, podNames, func(t *testing.T, w *namedNetwork) {
					nodes := w.startNamed(gap, setup(t))
					w.sees(30*time.Second, nodes, nodes)
				})
			})
		}
	}
}

// Only the members' invitation can keep the only seed from bootstrapping a second cluster.
func TestANamedSeedRestartsAtAnotherAddress(t *testing.T) {
	for _, seeds := range [][]string{podNames, podNames[:1]} {
		onNamedNetwork(t, seeds, func(_ *testing.T, w *namedNetwork) {
			nodes := w.startNamed(0)
			w.sees(30*time.Second, nodes, nodes)
			time.Sleep(time.Minute)
			nodes[0].Kill()
			w.name("pod0", "192.0.2.9")
			nodes[0] = w.startAt("192.0.2.9")
			w.sees(2*time.Minute, nodes, nodes)
		})
	}
}

func TestASeedNameOfSeveralNodesFormsOneCluster(t *testing.T) {
	ips := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
	for gap := time.Duration(0); gap < 7*time.Second; gap += 450 * time.Millisecond {
		onNamedNetwork(t, []string{"pods:2552"}, func(_ *testing.T, w *namedNetwork) {
			w.name(ips[2]+" pods", ips[2]) // it has looked the name up before the others were listed
			w.name("pods", ips...)
			nodes := []*troupe.Node{w.startAt(ips[2])}
			time.Sleep(gap)
			nodes = append(nodes, w.startAt(ips[0]), w.startAt(ips[1]))
			w.sees(time.Minute, nodes, nodes)
		})
	}
}

func TestANodeThatReachesOnlyItselfUnderASharedNameWaits(t *testing.T) {
	onNamedNetwork(t, []string{"pods:2552"}, func(t *testing.T, w *namedNetwork) {
		alone, others := w.startAt("192.0.2.1"), []*troupe.Node{w.startAt("192.0.2.2"), w.startAt("192.0.2.3")}
		w.proxy.unplug("192.0.2.1")
		w.name("pods", "192.0.2.1", "192.0.2.2", "192.0.2.3")
		w.sees(time.Minute, others, others)
		time.Sleep(time.Minute)
		if members := alone.View().Members; len(members) > 0 {
			t.Errorf("the isolated node has formed a second cluster of %v", members)
		}
	})
}

func TestASeedThatLeadsEachNodeToItselfIsRefused(t *testing.T) {
	onNamedNetwork(t, []string{"localhost:2552"}, func(t *testing.T, w *namedNetwork) {
		w.name("localhost", "192.0.2.1") // as for a node that listens on all interfaces
		n := w.startAt("192.0.2.1")
		time.Sleep(time.Minute)
		if n.Err() == nil || len(n.View().Members) > 0 {
			t.Errorf("the node has the error %v and the members %v, want a refusal", n.Err(), n.View().Members)
		}
	})
}

// Only the invitations of the other members keep the restarted seeds from voting for a second cluster.
func TestAllNodesBehindASeedNameRestart(t *testing.T) {
	for _, gap := range []time.Duration{0, 3 * time.Second} {
		onNamedNetwork(t, []string{"seeds:2552"}, func(_ *testing.T, w *namedNetwork) {
			w.name("seeds", "192.0.2.1", "192.0.2.2")
			var nodes []*troupe.Node
			for i := range 5 {
				nodes = append(nodes, w.startAt(fmt.Sprint("192.0.2.", i+1)))
			}
			w.sees(time.Minute, nodes, nodes)
			nodes[0].Kill()
			nodes[1].Kill()
			time.Sleep(gap)
			nodes[0], nodes[1] = w.startAt("192.0.2.1"), w.startAt("192.0.2.2")
			w.sees(2*time.Minute, nodes, nodes)
		})
	}
}

// A name may lead a node to itself through a loopback address or a load balancer, and every other node likewise.
func TestANodeThatIsTheFirstSeedThroughAnotherAddressWaitsForAJoiner(t *testing.T) {
	onNamedNetwork(t, []string{"seed:2552"}, func(t *testing.T, w *namedNetwork) {
		startBehind := func(ip, detour string) *troupe.Node {
			w.name(ip+" seed", detour)
			return w.startAt(ip, func(c *troupe.Config) {
				tcp := c.Transport.(transport.TCP)
				dial := tcp.DialTCP
				tcp.DialTCP = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
					if to.Addr().String() == detour {
						to = netip.AddrPortFrom(netip.MustParseAddr(ip), to.Port())
					}
					return dial(ctx, to)
				}
				c.Transport = tcp
			})
		}
		first, other := startBehind("192.0.2.1", "127.0.1.1"), startBehind("192.0.2.2", "198.51.100.7")
		time.Sleep(time.Minute)
		if a, b := first.View().Members, other.View().Members; len(a)+len(b) > 0 {
			t.Fatalf("the nodes have formed the clusters %v and %v", a, b)
		}
		other.Kill()
		w.name("seed", "192.0.2.1")
		nodes := []*troupe.Node{first, w.startAt("192.0.2.3")}
		w.sees(time.Minute, nodes, nodes)
	})
}

func TestNodesThatAreEachTheFirstSeedVote(t *testing.T) {
	onNamedNetwork(t, []string{"me:2552", "192.0.2.1:2552", "192.0.2.2:2552"}, func(_ *testing.T, w *namedNetwork) {
		w.name("192.0.2.1 me", "192.0.2.1")
		w.name("192.0.2.2 me", "192.0.2.2")
		nodes := []*troupe.Node{w.startAt("192.0.2.1"), w.startAt("192.0.2.2")}
		w.sees(time.Minute, nodes, nodes)
	})
}

// Each connection to the load balancer goes to a random node.
func TestNoClusterIsBootstrappedThroughALoadBalancer(t *testing.T) {
	for seed := range uint64(12) {
		onNamedNetwork(t, []string{"balancer:2552"}, func(t *testing.T, w *namedNetwork) {
			w.name("balancer", []string{"198.51.100.7", "198.51.100.8"}[:1+seed%2]...)
			var turn atomic.Uint64
			behindBalancer := func(c *troupe.Config) {
				tcp := c.Transport.(transport.TCP)
				dial := tcp.DialTCP
				tcp.DialTCP = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
					if to.Addr().As4()[0] == 198 {
						backend := rand.New(rand.NewPCG(seed, turn.Add(1))).IntN(3)
						to = netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + backend)}), to.Port())
					}
					return dial(ctx, to)
				}
				c.Transport = tcp
				if seed%3 == 0 {
					c.Seeds, c.Contacts = nil, discover.Static(w.seeds)
				}
			}
			nodes := []*troupe.Node{w.startAt("192.0.2.1", behindBalancer), w.startAt("192.0.2.2", behindBalancer), w.startAt("192.0.2.3", behindBalancer)}
			time.Sleep(time.Minute)
			for _, n := range nodes {
				if why := n.Why().String(); len(n.View().Members) > 0 || !strings.Contains(why, "load balancer") {
					t.Fatalf("seed %d: %v has the members %v, and says:\n%s", seed, n.ID(), n.View().Members, why)
				}
			}
			nodes[0].Kill()
			nodes[0] = w.startAt("192.0.2.1", withSeeds("192.0.2.1:2552"))
			w.sees(2*time.Minute, nodes, nodes) // They still join through it.
		})
	}
}
