package pgmeter

import (
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// BenchmarkDelay reports the median round trip to an echo server, directly and through a proxy that
// is to add 1 ms. Four clients call at random times, so that one's packets arrive during another's delay.
func BenchmarkDelay(b *testing.B) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer server.Close()
	go echo(server)
	proxy, err := NewProxy("postgres://"+server.Addr().String(), time.Millisecond)
	if err != nil {
		b.Fatal(err)
	}
	defer proxy.Close()
	for b.Loop() {
		b.ReportMetric(medianRoundTrip(b, server.Addr()), "direct-ms")
		b.ReportMetric(medianRoundTrip(b, proxy.listener.Addr()), "delayed-ms")
	}
}

func echo(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn) // the client reports a failure
		}()
	}
}

func medianRoundTrip(b *testing.B, to net.Addr) (milliseconds float64) {
	var clients sync.WaitGroup
	took := make([][]time.Duration, 4)
	for i := range took {
		conn, err := net.Dial("tcp", to.String())
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		clients.Go(func() { took[i] = roundTrips(b, conn) })
	}
	clients.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	return all[len(all)/2].Seconds() * 1000
}

func roundTrips(b *testing.B, conn net.Conn) []time.Duration {
	took := make([]time.Duration, 200)
	for i := range took {
		for began, work := time.Now(), rand.N(300*time.Microsecond); time.Since(began) < work; {
			// The client computes, which a sleep is too coarse to imitate.
		}
		message := []byte{0, 0, 0, 4, 'S'} // the proxy reads a length, and then the next message's type
		began := time.Now()
		_, err := conn.Write(message)
		if err == nil {
			_, err = io.ReadFull(conn, message)
		}
		if err != nil {
			b.Error(err)
			break
		}
		took[i] = time.Since(began)
	}
	return took
}
