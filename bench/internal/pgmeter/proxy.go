// Package pgmeter measures what a benchmark costs a PostgreSQL server: requests and CPU time.
package pgmeter

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// A Proxy forwards connections to a server. It counts their requests, and can delay them.
type Proxy struct {
	URL string // of the database through the proxy

	listener net.Listener
	network  string // of server
	server   string
	delay    time.Duration
	requests atomic.Int64
}

// NewProxy starts a proxy that adds delay to each round trip. The server may be on a Unix socket.
// TLS is turned off, because the proxy reads the messages.
func NewProxy(databaseURL string, delay time.Duration) (*Proxy, error) {
	u, err := url.Parse(databaseURL)
	if err != nil || u.Scheme == "" {
		return nil, errors.New("the proxy needs a URL such as postgres://user@127.0.0.1:5432/database")
	}
	config, err := pgconn.ParseConfig(databaseURL)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: listener, delay: delay}
	p.network, p.server = pgconn.NetworkAddress(config.Host, config.Port)
	query := u.Query()
	query.Del("host")
	query.Del("port")
	query.Set("sslmode", "disable")
	u.Host, u.RawQuery = listener.Addr().String(), query.Encode()
	p.URL = u.String()
	go p.accept()
	return p, nil
}

// Requests returns the number of Query and Sync messages so far. The server answers each once.
func (p *Proxy) Requests() int64 { return p.requests.Load() }

// Close stops accepting connections. Open ones last until their clients close them.
func (p *Proxy) Close() error { return p.listener.Close() }

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		go p.forward(client)
	}
}

// forward serves one connection. After any error it closes both sides, so the client reports it.
func (p *Proxy) forward(client net.Conn) {
	timer, err := newAlarm()
	if err != nil {
		_ = client.Close()
		return
	}
	server, err := net.Dial(p.network, p.server)
	if err != nil {
		timer.close()
		_ = client.Close()
		return
	}
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	line := delayLine{p.delay, make(chan packet, 256)}
	go line.deliver(server, timer)
	_ = p.count(bufio.NewReaderSize(io.TeeReader(client, line), 64<<10))
	close(line.packets)
}

// count reads a client's messages until an error. All but the first begin with a type byte.
func (p *Proxy) count(r *bufio.Reader) error {
	for {
		var length uint32
		if err := binary.Read(r, binary.BigEndian, &length); err != nil {
			return err
		}
		if _, err := r.Discard(int(length) - 4); err != nil {
			return err
		}
		kind, err := r.ReadByte()
		if err != nil {
			return err
		}
		if kind == 'Q' || kind == 'S' {
			p.requests.Add(1)
		}
	}
}

// A delayLine delays each write without holding up the next one, as a network does.
type delayLine struct {
	delay   time.Duration
	packets chan packet
}

type packet struct {
	data []byte
	due  time.Time
}

func (l delayLine) Write(data []byte) (int, error) {
	l.packets <- packet{bytes.Clone(data), time.Now().Add(l.delay)}
	return len(data), nil
}

func (l delayLine) deliver(to net.Conn, timer alarm) {
	defer to.Close()
	defer timer.close()
	for p := range l.packets {
		err := timer.sleep(time.Until(p.due))
		if err != nil {
			_ = to.Close() // no packet may arrive early
		}
		_, _ = to.Write(p.data) // reading from the server fails too, which closes the client
	}
}
