package app

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/manage"
)

// Embed starts a node inside a program that has its own main function and HTTP server. Its settings are the given
// flags and the TROUPE_* variables, as for [Main]. It opens no HTTP port, handles no signal, and logs to slog's default
// unless -log or -log-format is set. ctx limits only the call. Leave s.Start nil, and join the types on n.
//
// Mount management at /_troupe/, or at the -manage-path. Only its health checks work without the token. Behind
// the program's own authentication, -manage-require-token=false allows all reads.
//
// Call stop after the program's last request. It waits for the functions of [Node.Go], leaves the
// cluster, closes the store, and can be repeated.
// If n.Done is closed before that, as when the node is downed, stop returns the reason and the program should exit.
func Embed(ctx context.Context, s Service, flags ...string) (n *Node, management http.Handler, stop func() error, err error) {
	if s.Start != nil {
		return nil, nil, nil, errors.New("app: Embed does not call Service.Start: join the types on the node that it returns")
	}
	c, err := s.load(flags, os.Environ(), (*settings).embeddedConfig)
	if err != nil {
		return nil, nil, nil, err
	}
	p, err := newProcess(c)
	if err != nil {
		return nil, nil, nil, err
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	management, err = p.embed(ctx, running)
	if err != nil {
		cancel()
		return nil, nil, nil, errors.Join(err, p.close())
	}
	p.node.background.start(running, p.node.Node)
	return p.node, management, sync.OnceValue(func() error {
		cancel()
		p.node.background.await(p.plan.drain)
		err := p.leave(running)
		return errors.Join(err, p.withinGrace("close", p.plan.closing(), p.close))
	}), nil
}

// embeddedConfig is config with the defaults of Embed.
func (s *settings) embeddedConfig(service string) Config {
	s.embedded = true
	c := s.config(service)
	c.ManagePath = cmp.Or(c.ManagePath, "/_troupe")
	c.Management.RequireToken = c.Management.RequireToken || s.RequireToken == ""
	if !s.given("log") && !s.given("log-format") {
		c.Node.Log, c.Management.Level = slog.Default(), nil
	}
	return c
}

// embed starts the node, and returns a management handler that reports readiness until running ends.
func (p *process) embed(ctx, running context.Context) (http.Handler, error) {
	ctx, cancel := context.WithTimeout(ctx, openWithin)
	defer cancel()
	if err := p.openStore(ctx); err != nil {
		return nil, err
	}
	if err := p.startNode(ctx); err != nil {
		return nil, err
	}
	o := p.managementOptions(running)
	o.BasePath = strings.TrimSuffix(p.ManagePath, "/")
	if o.RequireToken {
		o = forPublicPort(o)
	}
	return manage.Handler(p.node.Node, o)
}
