//go:build acceptance

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/examples/dadbot/audit"
)

// Three nodes of the installed DadBot share PostgreSQL behind PgBouncer in transaction mode.
// Under load one restarts and another is killed.
func TestAcceptanceBehindPgBouncer(t *testing.T) {
	t.Parallel()
	installed := requireEnv(t, "TROUPE_DADBOT")
	for _, placement := range []string{"coordinator", "ring"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			playKeepingState(t, short, housing{placement: placement, store: "pgbouncer", binary: installed})
		})
	}
}

// Three nodes of the released DadBot are upgraded and rolled back, each time with a full stop.
func TestAcceptanceUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	released := filepath.Join(requireEnv(t, "TROUPE_TEST_PREVIOUS"), "dadbot")
	upgrade := story{"an upgrade and a rollback", func(f *fleet) {
		f.fullStop(binary)
		f.fullStop(released)
	}}
	for _, h := range []housing{
		{placement: "coordinator", store: "sqlite", binary: released},
		{placement: "ring", store: "postgres", binary: released},
	} {
		t.Run(h.String(), func(t *testing.T) {
			t.Parallel()
			playKeepingState(t, upgrade, h)
		})
	}
}

// fullStop pauses the traffic, has all nodes leave, and starts them again as another program.
func (f *fleet) fullStop(program string) {
	f.t.Helper()
	for _, p := range f.dads {
		f.traffic.close(p)
	}
	f.awaitJokes()
	for _, p := range f.dads {
		p.leave(f.t)
	}
	for i, p := range f.dads {
		p.binary = program
		f.dads[i] = p.again(f.t)
	}
	f.all = append(f.all, f.dads...)
	f.wantAll()
	for _, p := range f.dads {
		f.traffic.open(p)
	}
	after(trafficRound) // every chat gets messages
}

// playKeepingState plays a story and also checks that no chat hears a pun twice, which happens
// when a Dad loses his stored state.
func playKeepingState(t *testing.T, s story, h housing) {
	t.Helper()
	var nodes []*process
	t.Log(story{s.what, func(f *fleet) { s.do(f); nodes = f.all }}.play(t, h))
	told := map[string]bool{}
	var repeated []string
	for _, e := range readLedger(t, nodes) {
		if e.Event != audit.Joke {
			continue
		}
		pun := e.Chat + ": " + e.Text
		if told[pun] {
			repeated = append(repeated, pun)
		}
		told[pun] = true
	}
	wantNone(t, "repeated pun", repeated)
	if len(told) <= trafficChats {
		t.Errorf("%d jokes in %d chats; want more than one per chat", len(told), trafficChats)
	}
}

func requireEnv(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Fatalf("%s is not set: run `make acceptance`", name)
	}
	return value
}
