//go:build acceptance

package cassandra_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/storage/drivers"
)

func (s secureServer) nodeOnAnotherKeyspace(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	start := func(k keyspace, seeds ...string) *troupe.Node {
		n := must(troupe.Start(ctx, besideOthers(troupe.Config{Name: "admission", Store: k.open(t), Seeds: seeds, Log: slog.New(slog.DiscardHandler)})))
		t.Cleanup(n.Kill)
		return n
	}
	first := start(s.keyspace)
	must(0, first.WhenUp(ctx))
	must(0, start(s.keyspace).WhenUp(ctx))
	other := keyspace(strings.Replace(string(s.keyspace), "/test?", "/staging?", 1))
	if err := start(other, first.ID().Address.String()).WhenUp(ctx); !errors.Is(err, troupe.ErrRefused) {
		t.Errorf("WhenUp = %v on another keyspace, want ErrRefused", err)
	}
}

type countedLogin struct{ calls atomic.Int64 }

func (l *countedLogin) Credentials() (user, password string) {
	l.calls.Add(1)
	return "", "cassandra"
}

func (s secureServer) loginForEachConnection(t *testing.T) {
	login := new(countedLogin)
	outdated := strings.Replace(string(s.keyspace), ":cassandra@", ":outdated@", 1)
	db := must(drivers.Stores["cassandra"].WithLogin(login).Open(t.Context(), outdated))
	defer db.Close()
	if n := login.calls.Load(); n < 2 {
		t.Errorf("the password was read %d times, want once for the control connection and once for each other", n)
	}
}
