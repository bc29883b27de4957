//go:build acceptance

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
)

// The recorded data of each release is copied to Cassandra, and its program finishes the open work there.
func TestCassandraCopyOfReleasedData(t *testing.T) {
	b := backend{"cassandra", servertest.StartCassandra(t).Address}
	inParallel(t, "0.2.0", func(t *testing.T) { b.moved(onSQLite.restore(t, "0.2.0/first")).run(current, "-generation 2") })
	for _, release := range []string{"0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0"} {
		inParallel(t, release, func(t *testing.T) {
			b.moved(onSQLite.restore(t, release+"/first")).run(current, "-generation 2 -last")
		})
	}
	inParallel(t, "letters", func(t *testing.T) {
		s := b.moved(onPostgres.restore(t, "0.10.0/letters"))
		s.run(current, "-letters -generation 3")
		s.run(current, "-letters -generation 4")
	})
	inParallel(t, "unawaited", func(t *testing.T) {
		b.moved(onPostgres.restore(t, "0.10.0/unawaited")).run(current, "-unawaited -generation 2")
	})
	inParallel(t, "taking turns", func(t *testing.T) {
		s := b.moved(onSQLite.restore(t, "0.13.0/first"))
		s.run(current, "-generation 2 -ticking")
		s.run(previous, "-generation 3 -ticking")
		s.run(current, "-generation 4 -ticking -last")
	})
	inParallel(t, "opened by the previous release", func(t *testing.T) { openWithThePrevious(t, b) })
	for _, release := range []string{"0.11.0", "0.12.0", "0.13.0"} {
		inParallel(t, "made by "+release, func(t *testing.T) { b.restore(t, release+"/copied").run(current, "-generation 2") })
	}
}

// moved returns the site after a copy to a new keyspace. The application's tables stay in its directory.
func (b backend) moved(from site) site {
	if from.backend == onPostgres { // the copy demands the current schema
		from.migrate()
	}
	to := b.siteLike(from)
	wantMove(current, from, to, "", "copied and verified")
	return to
}

func (b backend) siteLike(from site) site {
	to := b.newSite(from.t, from.program)
	to.dir = from.dir
	return to
}

func wantMove(version string, from, to site, parameters, want string) {
	t, source := from.t, from.url
	t.Helper()
	if from.backend == onSQLite {
		source = "sqlite:" + source
	}
	var out []byte
	eventually(t, "stopped", func() string { // the registrations of the recording may not have expired
		out, _ = exec.CommandContext(t.Context(), program(t, version, "troupe"), "copy", source, to.url+parameters).CombinedOutput()
		return map[bool]string{false: "stopped", true: string(out)}[strings.Contains(string(out), "stop all nodes")]
	})
	if !strings.Contains(string(out), want) {
		t.Fatalf("troupe copy: want %q\n%s", want, out)
	}
}

// openWithThePrevious has an unfinished copy, which both versions refuse, and one whose entities have events in several feeds.
func openWithThePrevious(t *testing.T, b backend) {
	from := onSQLite.restore(t, "0.2.0/first")
	to := b.siteLike(from)
	db, err := cassandra.Open(t.Context(), cassandra.Config{URL: to.url})
	check(t, err)
	check(t, db.Close())
	const stray = `INSERT INTO troupe_heads (cluster, type, slot, shard, head) VALUES ('a', 'b', 0, 'c', 1)` // which fails the verification
	check(t, connect(to, to.keyspace).Query(stray).Exec())
	wantMove(current, from, to, "", "nodes refuse an unfinished copy")
	to.wantRefusal(previous, "-generation 2", "was interrupted")
	to.wantRefusal(current, "-generation 2", "was interrupted")

	to = b.siteLike(from)
	wantMove(current, from, to, "&feeds=account:1", "only release 0.11.0")
	to.run(current, "-generation 2")
	to.run(previous, "-generation 3")
}
