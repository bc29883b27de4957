//go:build (full || acceptance) && unix

package postgres

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/store"
)

// TestDWN06HungServer: when the server hangs, a call ends with its context, and
// the next one works when the server goes on.
func TestDWN06HungServer(t *testing.T) {
	s := connect(t, fresh(t))
	defer s.Close()
	h, err := s.Acquire(t.Context(), "lease", "a", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	rows, err := s.control.conns.Query(t.Context(), `SELECT pid FROM pg_stat_activity`)
	if err != nil {
		t.Fatal(err)
	}
	pids, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil {
		t.Fatal(err)
	}
	freeze := func(sig syscall.Signal) {
		for _, pid := range append(pids, shared.PID()) {
			if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
				t.Errorf("%v to %d: %v", sig, pid, err)
			}
		}
	}
	freeze(syscall.SIGSTOP)
	defer freeze(syscall.SIGCONT)
	for range 2 * s.control.conns.Config().MaxConns { // also when each connection hangs
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		_, err = s.Renew(ctx, "lease", "a", h.Token, time.Hour)
		cancel()
		if !errors.Is(err, store.ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Renew while the server hangs = %v; want an unknown outcome after the context's time", err)
		}
	}
	freeze(syscall.SIGCONT)
	if _, err := s.Renew(t.Context(), "lease", "a", h.Token, time.Hour); err != nil {
		t.Errorf("Renew when the server goes on = %v", err)
	}
}
