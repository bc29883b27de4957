package servertest

import (
	"bufio"
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A replicaNetwork has a proxy in front of each Cassandra server, through which the others reach it.
type replicaNetwork struct {
	port     string
	isolated []atomic.Bool
	running  sync.WaitGroup
}

func replicaHost(i int) net.IP { return net.IPv4(127, 0, 0, byte(i+1)) }
func proxyHost(i int) net.IP   { return net.IPv4(127, 0, 1, byte(i+1)) }

func newReplicaNetwork(t testing.TB, servers, port int) *replicaNetwork {
	t.Helper()
	n := &replicaNetwork{port: strconv.Itoa(port), isolated: make([]atomic.Bool, servers)}
	ctx := t.Context()
	t.Cleanup(n.running.Wait)
	for i := range servers {
		l, err := net.Listen("tcp", net.JoinHostPort(proxyHost(i).String(), n.port))
		check(t, err)
		context.AfterFunc(ctx, func() { _ = l.Close() })
		n.running.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				n.running.Go(func() { n.forward(ctx, conn, i) })
			}
		})
	}
	return n
}

func (n *replicaNetwork) forward(ctx context.Context, in net.Conn, to int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = in.Close() })
	out, err := net.Dial("tcp", net.JoinHostPort(replicaHost(to).String(), n.port))
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = out.Close() })
	// The handshake begins with a magic number, flags, a length and the sender's IPv4 address.
	request := bufio.NewReader(in)
	handshake, err := request.Peek(4 + 4 + 1 + 4)
	if err != nil {
		return
	}
	from := int(handshake[len(handshake)-1]) - 1
	cut := func() bool { return (n.isolated[from].Load() || n.isolated[to].Load()) && ctx.Err() == nil }
	n.running.Go(func() {
		defer cancel()
		_, _ = io.Copy(heldWriter{in, cut}, out) // until either side closes
	})
	_, _ = io.Copy(heldWriter{out, cut}, request)
}

// A heldWriter waits while its link is cut, as TCP does.
type heldWriter struct {
	io.Writer
	cut func() bool
}

func (w heldWriter) Write(p []byte) (int, error) {
	for w.cut() {
		time.Sleep(50 * time.Millisecond)
	}
	return w.Writer.Write(p)
}
