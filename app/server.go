package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/accept"
	"github.com/troupe-go/troupe/internal/operations/upgraded"
)

// Nothing bounds a whole response, because an event stream has no end.
const (
	readWithin  = 10 * time.Second // a request with its body
	writeWithin = 20 * time.Second // each writeChunk bytes
	writeChunk  = 64 << 10
	idleFor     = time.Minute
	maxHeader   = 16 << 10
	// silentFor is how long shutdown waits for the first request on a connection. Browsers open
	// connections that they never use.
	silentFor = time.Second

	// With these, both ports fit the 512 MiB of the Kubernetes manifest: see docs/benchmarks/gateway.md.
	maxConnections        = 3000
	managementConnections = 500
	maxFrame              = 16 << 10 // of HTTP/2; each connection keeps a buffer of this size
	receiveWindow         = 64 << 10 // of an HTTP/2 request, for the body that its handler has not read yet
)

// HTTPOptions configure the port of the application's handler.
type HTTPOptions struct {
	// CertFile and KeyFile name PEM files. With them the port serves HTTPS, with HTTP/2 and HTTP/1.1.
	// Renewed files are used within 10 s.
	CertFile, KeyFile string
	// H2C also accepts HTTP/2 without TLS, from a proxy that is set up to speak it.
	H2C bool
	// IdleTimeout closes a connection that has no request. Set it above that of a load balancer.
	// Default 1 minute.
	IdleTimeout time.Duration
	// MaxConnections bounds the open connections, and also the requests in progress. At the limit, the
	// longest idle connection makes room; if none is idle, a request gets 503. Default 3,000.
	// The sockets of package gateway count towards its MaxStreams instead.
	MaxConnections int
}

func (o HTTPOptions) secure() bool { return o.CertFile+o.KeyFile != "" }

// A server is one HTTP port.
type server struct {
	listener net.Listener
	options  HTTPOptions
	keyPair  *tls.Certificate // as it was at the start, or nil
	http     http.Server
	serving  sync.WaitGroup
	unused   syncmap.Map // connections without a request yet, as keys
	sockets  upgraded.Set

	healthPaths []string          // exempt from the limits
	statuses    *observe.Statuses // nil for the management port
	components  work.Components   // of the node that requests carry; may be nil
}

// listen binds the address of a flag.
func listen(flag, address string, o HTTPOptions) (_ *server, err error) {
	if o.IdleTimeout < 0 || o.MaxConnections < 0 {
		return nil, UsageError{errors.New("-http-idle-timeout and -http-max-connections must not be negative")}
	}
	s := &server{options: o}
	if o.secure() {
		if s.keyPair, err = readKeyPair(o.CertFile, o.KeyFile); err != nil {
			return nil, UsageError{fmt.Errorf("-http-cert: %w", err)}
		}
	}
	if s.listener, err = net.Listen("tcp", cmp.Or(address, "127.0.0.1:0")); err != nil {
		return nil, bindError(flag, address, err)
	}
	return s, nil
}

// bindError names the flag and the cause once.
func bindError(flag, address string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	hint := ""
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		hint = ": another node may be running; stop it, or use another port"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = ": use an address of this machine"
	}
	return fmt.Errorf("%s %s: %w%s", flag, address, err, hint)
}

// url returns a base URL that works on this machine.
func (s *server) url() string {
	scheme := "http://"
	if s.options.secure() {
		scheme = "https://"
	}
	if a, ok := s.listener.Addr().(*net.TCPAddr); ok && a.IP.IsUnspecified() {
		return fmt.Sprint(scheme, "localhost:", a.Port)
	}
	return scheme + s.listener.Addr().String()
}

// serve serves in the background, and calls failed if the listener breaks.
func (s *server) serve(h http.Handler, log *slog.Logger, failed func(error)) {
	o, warnings := s.options, drops.NewLog(log)
	limiter := newLimiter(s.listener, cmp.Or(o.MaxConnections, maxConnections), warnings)
	limiter.port.Statuses = s.statuses
	s.http = http.Server{
		Handler: timeStreams(limiter.guard(h, s.healthPaths)), ConnContext: s.connContext, ConnState: s.track,
		ReadTimeout: readWithin, IdleTimeout: cmp.Or(o.IdleTimeout, idleFor), MaxHeaderBytes: maxHeader,
		Protocols: new(http.Protocols),
		HTTP2:     &http.HTTP2Config{MaxReadFrameSize: maxFrame, MaxReceiveBufferPerStream: receiveWindow},
		ErrorLog:  slog.NewLogLogger(serverLog{log.Handler(), warnings}, slog.LevelWarn),
	}
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetHTTP2(o.secure())
	s.http.Protocols.SetUnencryptedHTTP2(o.H2C)
	serve := s.http.Serve
	if o.secure() {
		c := &certificate{certFile: o.CertFile, keyFile: o.KeyFile, warnings: warnings, current: s.keyPair, readAt: time.Now()}
		s.http.TLSConfig = &tls.Config{GetCertificate: c.get}
		serve = func(l net.Listener) error { return s.http.ServeTLS(l, "", "") }
	}
	s.serving.Go(func() {
		defer warnings.Flush()
		if err := serve(limiter); !errors.Is(err, http.ErrServerClosed) {
			failed(fmt.Errorf("serve %s: %w", s.listener.Addr(), err))
		}
	})
}

func (s *server) connContext(ctx context.Context, c net.Conn) context.Context {
	if s.components != nil {
		ctx = work.WithComponents(ctx, s.components)
	}
	host := upgraded.Host{Sockets: &s.sockets, Release: limited(c).release, Port: &limited(c).limiter.port}
	return context.WithValue(markSurplus(ctx, c), upgraded.HostKey{}, host)
}

func (s *server) track(c net.Conn, state http.ConnState) {
	accepted := limited(c)
	accepted.track(state)
	if state == http.StateNew {
		s.unused.Store(accepted, nil)
	} else {
		s.unused.Delete(accepted)
	}
}

// serverLog takes the lines of package http. It throttles failed handshakes, since each TCP health
// check causes one.
type serverLog struct {
	slog.Handler
	warnings *drops.Log
}

func (l serverLog) Handle(ctx context.Context, r slog.Record) error {
	if cause, ok := strings.CutPrefix(r.Message, "http: TLS handshake error "); ok {
		l.warnings.Warn("a TLS handshake has failed", "handshake", "error", cause)
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// close stops accepting connections and waits for the requests in progress. It reports whether
// they finished within the limit; otherwise they are cut off.
func (s *server) close(limit time.Duration) (finished bool) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	silent := time.AfterFunc(silentFor, func() {
		for c := range s.unused.Range {
			_ = c.(net.Conn).Close() // nothing was written
		}
	})
	defer silent.Stop()
	finished = !errors.Is(s.http.Shutdown(ctx), context.DeadlineExceeded)
	_ = s.http.Close()     // fails only to close the listener again
	_ = s.listener.Close() // in case it was never served
	s.serving.Wait()
	return finished
}

// endStreams cancels requests for server-sent events when ctx ends. Other requests may finish.
func endStreams(ctx context.Context, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && accept.PrefersStream(r.Header["Accept"]) {
			stream, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			r = r.WithContext(stream)
		}
		h.ServeHTTP(w, r)
	})
}
