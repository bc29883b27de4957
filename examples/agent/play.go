package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/troupe-go/troupe/app"
)

// play runs the command-line client against one node on a temporary database.
func play(out io.Writer) error {
	dir, err := os.MkdirTemp("", "agent")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	s := &settings{key: signingKey(rand.Text())}
	n, stopped, err := s.runLocally(ctx, "-store", "sqlite:"+filepath.Join(dir, "db"))
	if err != nil {
		return err
	}
	err = playScenes(ctx, n, s.key, out)
	cancel()
	return errors.Join(err, <-stopped)
}

func playScenes(ctx context.Context, n *app.Node, key signingKey, out io.Writer) error {
	db, err := n.SQL()
	if err != nil {
		return err
	}
	for _, scene := range []struct {
		user User
		args []string
	}{
		{User{"acme", "ann"}, []string{"ask", "1", "Hello"}},
		{User{"acme", "ann"}, []string{"ask", "1", "Note: We launch on Friday."}},
		{User{"acme", "bob"}, []string{"ask", "1", "What is the note?"}},
		{User{"globex", "eve"}, []string{"ask", "1", "What is the note?"}},
		{User{"acme", admin}, []string{"delete", "acme"}},
	} {
		fmt.Fprintf(out, "%s@%s> %s\n", scene.user.Name, scene.user.Tenant, strings.Join(scene.args, " "))
		env := map[string]string{"AGENT_URL": n.URL, "AGENT_TOKEN": key.token(scene.user)}
		typed := io.TeeReader(strings.NewReader("y\n"), out)
		if err := command(ctx, scene.args, func(name string) string { return env[name] }, typed, out); err != nil {
			return err
		}
		var tokens int
		row := db.QueryRowContext(ctx, `SELECT coalesce(sum(tokens), 0) FROM agent_usage WHERE tenant = $1`, scene.user.Tenant)
		if err := row.Scan(&tokens); err != nil {
			return err
		}
		fmt.Fprintf(out, "(The usage table has %d tokens for %s.)\n\n", tokens, scene.user.Tenant)
	}
	return nil
}

// runLocally runs a node on free ports until ctx ends.
func (s *settings) runLocally(ctx context.Context, flags ...string) (_ *app.Node, stopped <-chan error, _ error) {
	const free = "127.0.0.1:0"
	config, err := s.service().Load(append(flags, "-http", free, "-manage", free, "-listen", free, "-log", "error"), nil)
	if err != nil {
		return nil, nil, err
	}
	started, done := make(chan *app.Node, 1), make(chan error, 1)
	go func() {
		done <- app.Run(ctx, config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
			handler, err := s.start(ctx, n)
			if err == nil {
				started <- n
			}
			return handler, err
		})
	}()
	select {
	case n := <-started:
		return n, done, nil
	case err := <-done:
		return nil, nil, cmp.Or(err, ctx.Err())
	}
}
