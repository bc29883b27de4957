package quic_test

import (
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/transport"
)

// A path relays packets between one caller and a node.
type path struct {
	mu          sync.Mutex
	connections map[string]bool // the caller's connection IDs
}

func listenUDP(t *testing.T) (*net.UDPConn, netip.AddrPort) {
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	return c, netip.MustParseAddrPort(c.LocalAddr().String())
}

// behindPath opens a node that advertises a path, which drops packets of more than largest bytes.
func behindPath(t *testing.T, largest int, h peerlink.Handler) (transport.Endpoint, *path) {
	relay, public := listenUDP(t)
	reserved, private := listenUDP(t)
	_ = reserved.Close()
	cfg := linktest.Config(2)
	cfg.Listen.Port, cfg.Advertise.Host, cfg.Advertise.Port = int(private.Port()), "127.0.0.1", int(public.Port())
	p := &path{connections: map[string]bool{}}
	var running sync.WaitGroup
	running.Go(func() { p.relay(relay, private, largest) })
	t.Cleanup(func() { _ = relay.Close(); running.Wait() })
	return linktest.Open(t, secured(plain), cfg, h), p
}

func (p *path) relay(c *net.UDPConn, node netip.AddrPort, largest int) {
	var caller netip.AddrPort
	for packet := make([]byte, 2048); ; {
		n, from, err := c.ReadFromUDPAddrPort(packet)
		if err != nil {
			return
		}
		to := caller
		if from != node {
			caller, to = from, node
			p.record(packet)
		}
		if n <= largest {
			_, _ = c.WriteToUDPAddrPort(packet[:n], to)
		}
	}
}

// record notes the source connection ID of a long header (RFC 8999, section 5.1).
func (p *path) record(packet []byte) {
	if packet[0]&0x80 != 0 {
		source := packet[6+int(packet[5]):]
		p.mu.Lock()
		defer p.mu.Unlock()
		p.connections[string(source[1:1+int(source[0])])] = true
	}
}

// Some tunnels have IPv6's minimum MTU of 1280 bytes, of which the IP and UDP headers take 48.
func TestLinkOverTheSmallestMTU(t *testing.T) {
	received := new(linktest.Recorder)
	b, _ := behindPath(t, 1280-48, received)
	if err := open(t, 1, plain).Send(b.Self(), peerlink.Control, make([]byte, 8<<10)); err != nil {
		t.Fatal(err)
	}
	received.UntilFrames(t, 1)
}

func TestLanesShareOneConnection(t *testing.T) {
	received := new(linktest.Recorder)
	b, p := behindPath(t, 2048, received)
	a := open(t, 1, plain)
	for lane := range peerlink.Lane(4) {
		if err := a.Send(b.Self(), lane, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	received.UntilFrames(t, 4)
	p.mu.Lock()
	defer p.mu.Unlock()
	if failed := int(a.Stats().DialErrors); len(p.connections) > 1+failed {
		t.Errorf("%d connections after %d failed dials, want one more", len(p.connections), failed)
	}
}
