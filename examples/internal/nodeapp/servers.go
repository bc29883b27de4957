package nodeapp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/transport"
)

// Servers are the HTTP servers of one process.
type Servers struct {
	listeners []net.Listener
	running   []*http.Server
	serving   sync.WaitGroup
}

// Listen binds the address that a flag gave.
func (s *Servers) Listen(flag, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, bindError(flag, address, err)
	}
	s.listeners = append(s.listeners, l)
	return l, nil
}

// OpenError blames -listen for what is wrong with the address, and for nothing else.
func OpenError(listen string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "listen" || errors.Is(err, transport.ErrInsecure) {
		return bindError("-listen", listen, err)
	}
	return err
}

// bindError words why the address that a flag gave could not be bound, without
// what package net and package transport say of the address once more.
func bindError(flag, address string, err error) error {
	if errors.Is(err, transport.ErrInsecure) {
		return BadUsage("%s %s is reached from beyond this machine, and links have no encryption: use -secret-file or -tls-cert, or allow that with -insecure", flag, address)
	}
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

// Requests are small, and handlers time out before writeWithin.
const (
	readWithin  = 10 * time.Second
	writeWithin = 20 * time.Second
	idleFor     = time.Minute
	closeWithin = time.Second
	maxHeader   = 16 << 10 // bytes
)

// Serve serves until close; an error is logged, since the node can go on.
func (s *Servers) Serve(l net.Listener, h http.Handler, log *slog.Logger) {
	srv := &http.Server{
		Handler: h, ReadTimeout: readWithin, WriteTimeout: writeWithin, IdleTimeout: idleFor,
		MaxHeaderBytes: maxHeader, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	s.running = append(s.running, srv)
	s.serving.Go(func() {
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("serving ended", "address", l.Addr(), "error", err)
		}
	})
}

// Close finishes the requests in hand, or cuts them when they take too long,
// and closes all listeners.
func (s *Servers) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	var problems []error
	for _, srv := range s.running {
		if srv.Shutdown(ctx) != nil { // a client holds a connection on which it asks nothing
			problems = append(problems, srv.Close())
		}
	}
	for _, l := range s.listeners {
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			problems = append(problems, err)
		}
	}
	s.serving.Wait()
	return errors.Join(problems...)
}
