package relay

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	busyPause = time.Millisecond
	idlePause = 30 * time.Millisecond
	lonePause = 250 * time.Millisecond // without any stream

	// The timeout of an exchange doubles with each failure. The first is short, so that a hung connection is
	// replaced before the node pauses.
	firstTimeout, lastTimeout = time.Second, 4 * time.Second
	timeoutPerByte            = 2 * time.Microsecond
	longestRetryPause         = 250 * time.Millisecond
	closeWithin               = 100 * time.Millisecond

	backlog = 256 // streams that wait for Accept
)

// An Observer is a handler of links that needs to know whether the database can be reached.
type Observer interface {
	// Exchanged reports the outcome of an exchange, before its chunks are delivered. It must not block.
	Exchanged(began time.Time, err error)
}

// Config configures a [Network].
type Config struct {
	Store    driver.Relay
	Self     member.ID
	Timeout  time.Duration // after which a stream with a silent peer breaks
	Observer Observer      // or nil
	Log      *slog.Logger
}

// A Network is one node's end of all its streams. It is a net.Listener, and is safe for concurrent use.
type Network struct {
	cfg      Config
	hurry    chan struct{} // starts the next exchange
	accepted chan net.Conn
	stop     context.CancelFunc
	done     chan struct{}

	// The goroutine of run owns these.
	cursor   string
	urgentAt time.Time     // when urgent bytes last passed
	took     time.Duration // of the last successful exchange

	mu    sync.Mutex
	table *table
}

// Open starts to exchange chunks, until [Network.Close].
func Open(cfg Config) *Network {
	running, stop := context.WithCancel(context.Background())
	n := &Network{
		cfg: cfg, table: newTable(cfg.Self, cfg.Timeout, rand.Uint64()), stop: stop,
		hurry: make(chan struct{}, 1), accepted: make(chan net.Conn, backlog), done: make(chan struct{}),
	}
	go n.run(running)
	return n
}

// Dial returns at once, since only an answer shows whether the peer exists. The bytes of an urgent stream start
// an exchange, and others wait for the next one.
func (n *Network) Dial(to member.Address, urgent bool) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s, err := n.table.dial(to, urgent)
	if err != nil {
		return nil, err
	}
	if len(n.table.streams) == 1 {
		wake.Signal(n.hurry)
	}
	return newConn(n, s), nil
}

// Accept implements net.Listener.
func (n *Network) Accept() (net.Conn, error) {
	select {
	case c := <-n.accepted:
		return c, nil
	case <-n.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (n *Network) Addr() net.Addr { return addr{n.cfg.Self.Address} }

// Close makes one brief attempt to tell the peers, as an operating system does for the sockets of a process.
func (n *Network) Close() error {
	n.stop()
	<-n.done
	return nil
}

func (n *Network) run(running context.Context) {
	defer close(n.done)
	ctx, cancel := context.WithCancel(context.WithoutCancel(running))
	defer cancel()
	context.AfterFunc(running, func() { time.AfterFunc(closeWithin, cancel) })
	previous := time.Now()
	for {
		closing := running.Err() != nil
		in, err := n.exchange(ctx, n.nextBatch(closing))
		if err != nil || closing {
			return
		}
		n.deliver(in, time.Since(previous))
		previous = time.Now()
		if hurried := wake.SleepUnless(running, n.hurry, n.nextPause()); hurried {
			n.urgentAt = time.Now()
		}
	}
}

func (n *Network) nextPause() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if quiet := time.Since(n.urgentAt); len(n.table.streams) > 0 || quiet < time.Second {
		return pauseAfter(quiet)
	}
	return lonePause
}

// pauseAfter returns the pause between two exchanges. It grows with the time since urgent bytes have passed,
// so that polling delays a reply by at most a quarter of the time that it has taken.
func pauseAfter(quiet time.Duration) time.Duration { return min(max(quiet/4, busyPause), idlePause) }

func (n *Network) nextBatch(closing bool) map[string][]byte {
	n.mu.Lock()
	batch := n.table.nextBatch(closing)
	n.mu.Unlock()
	encoded := make(map[string][]byte, len(batch))
	for to, c := range batch {
		encoded[to.String()], _ = cbor.Marshal(c) // every chunk can be encoded
	}
	return encoded
}

// timeoutFor returns the timeout of a batch's first attempt. It allows for the batch's size and for the duration of
// the previous exchange, because repeating a batch that is merely slow adds to the database's load.
func timeoutFor(out map[string][]byte, previous time.Duration) time.Duration {
	timeout := firstTimeout + previous
	for _, data := range out {
		timeout += time.Duration(len(data)) * timeoutPerByte
	}
	return min(timeout, lastTimeout)
}

// exchange repeats one batch until it is known to be stored, which keeps the batches in order. It fails
// only when ctx ends.
func (n *Network) exchange(ctx context.Context, out map[string][]byte) ([][]byte, error) {
	timeout, pause := timeoutFor(out, n.took), 4*busyPause
	for ctx.Err() == nil {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, timeout)
		in, cursor, err := n.cfg.Store.Exchange(attempt, n.cfg.Self.Address.String(), n.cursor, out)
		cancel()
		if n.cfg.Observer != nil {
			n.cfg.Observer.Exchanged(began, err)
		}
		if err == nil {
			n.cursor, n.took = cursor, time.Since(began)
			return in, nil
		}
		wake.Sleep(ctx, pause)
		timeout, pause = timing.Double(timeout, lastTimeout), timing.Double(pause, longestRetryPause)
	}
	return nil, ctx.Err()
}

func (n *Network) deliver(in [][]byte, elapsed time.Duration) {
	for _, data := range in {
		var c chunk
		if err := cbor.Unmarshal(data, &c); err != nil {
			n.cfg.Log.Warn("a chunk of the relay cannot be decoded", slog.Any("error", err))
			continue
		}
		a := n.receive(c)
		if a.urgent {
			n.urgentAt = time.Now()
		}
		if a.gap {
			n.cfg.Log.Warn("the database has lost chunks of a link, which is made again", slog.String("peer", c.Host))
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.advance(elapsed)
}

func (n *Network) receive(c chunk) arrival {
	n.mu.Lock()
	defer n.mu.Unlock()
	a := n.table.receive(c)
	for _, s := range a.accepted {
		select {
		case n.accepted <- newConn(n, s):
		default: // the peer counts a failed dial, and tries again
			n.table.close(s)
		}
	}
	return a
}
