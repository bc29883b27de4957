package transport

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// lines are what was logged, of Info and above.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// having gives the lines with all parts.
func (l *lines) having(parts ...string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
next:
	for line := range strings.Lines(l.buf.String()) {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue next
			}
		}
		found = append(found, line)
	}
	return found
}

// want checks how many lines have a part.
func (l *lines) want(t *testing.T, part string, n int) {
	t.Helper()
	if found := l.having(part); len(found) != n {
		t.Errorf("%d lines with %q, want %d:\n%s", len(found), part, n, strings.Join(found, ""))
	}
}

func TestADropAtCloseWarnsUnlessThePeerHasClosedToo(t *testing.T) {
	for level, end := range map[string]func(Endpoint){
		"INFO": func(e Endpoint) { _ = e.Close(context.Background()) },
		"WARN": kill,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log lines
			net := NewMemory()
			a, b := node(t, net, 1, new(tape), func(c *Config) { c.Log = log.logger() }), node(t, net, 2, new(tape))
			sendNumber(t, a, b.Self(), 1)
			synctest.Wait()
			end(b)
			synctest.Wait()
			sendNumber(t, a, b.Self(), 2)
			_ = a.Close(t.Context())
			log.want(t, level+` msg="frames dropped"`, 1)
		})
	}
}
