//go:build acceptance

package compat

import (
	"archive/zip"
	"bytes"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

var (
	record    = flag.String("record", "", "write the missing recordings of these releases; see .ci/record")
	recordAge = flag.Duration("record.age", 0, "how far .ci/record has set back the clocks of programs and servers")
)

// A recording is what real releases have left in a [site].
type recording struct {
	program string
	stores  string
	write   func(site)
}

const sqlStores, allStores = "sqlite postgres", "sqlite postgres cassandra"

// recordings are named after the release that has written last.
var recordings = map[string]recording{
	"0.1.0/coordinator": {"bank", sqlStores, runs("0.1.0")},
	"0.1.0/ring":        {"bank", sqlStores, runs("0.1.0 -ring")},
	"0.1.0/remembered":  {"bank", sqlStores, runs("0.1.0 -remember")},
	"0.2.0/first":       {"ledger", allStores, runs("0.2.0")},
	"0.2.0/rolled-back": {"ledger", allStores, rolledBackTo("0.2.0")},
	"0.3.0/first":       {"trips", sqlStores, runs("0.3.0")},
	"0.3.0/rolled-back": {"trips", sqlStores, rolledBackTo("0.3.0")},
	"0.4.0/first":       {"rollback", allStores, runs("0.4.0")},
	"0.4.0/rolled-back": {"rollback", allStores, rolledBackTo("0.4.0")},
	"0.4.0/unindexed":   {"rollback", "cassandra", runs("0.4.0 -unindexed 1", "0.5.0 -indexed 2", "0.4.0 -unindexed 3")},
	"0.4.0/lanes":       {"rollback", "cassandra", func(s site) { wearLanes(s, "0.4.0").leave() }},
	"0.5.0/first":       {"rollback", allStores, runs("0.5.0")},
	"0.5.0/interrupted": {"interrupt", "cassandra", runs("0.5.0")},
	"0.5.0/lanes":       {"rollback", "cassandra", erasedLanes("0.5.0")},
	"0.5.0/letters":     {"rollback", allStores, runs("0.5.0 -letters")},
	"0.6.0/first":       {"rollback", allStores, runs("0.6.0")},
	"0.6.0/interrupted": {"interrupt", "cassandra", runs("0.6.0")},
	"0.6.0/lanes":       {"rollback", "cassandra", erasedLanes("0.6.0")},
	"0.6.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.6.0 -letters -generation 2")},
	"0.7.0/first":       {"rollback", allStores, runs("0.7.0")},
	"0.7.0/interrupted": {"interrupt", "cassandra", runs("0.7.0")},
	"0.7.0/lanes":       {"rollback", "cassandra", erasedLanes("0.7.0")},
	"0.7.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.7.0 -letters -generation 2")},
	"0.8.0/first":       {"rollback", allStores, runs("0.8.0")},
	"0.8.0/interrupted": {"interrupt", "cassandra", runs("0.8.0")},
	"0.8.0/lanes":       {"rollback", "cassandra", erasedLanes("0.8.0")},
	"0.8.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.8.0 -letters -generation 2")},
	"0.9.0/first":       {"rollback", allStores, runs("0.9.0")},
	"0.9.0/interrupted": {"interrupt", "cassandra", runs("0.9.0")},
	"0.9.0/lanes":       {"rollback", "cassandra", erasedLanes("0.9.0")},
	"0.9.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.9.0 -letters -generation 2")},

	"0.10.0/first":       {"rollback", allStores, runs("0.10.0")},
	"0.10.0/interrupted": {"interrupt", "cassandra", runs("0.10.0")},
	"0.10.0/lanes":       {"rollback", "cassandra", erasedLanes("0.10.0")},
	"0.10.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.10.0 -letters -generation 2")},
	"0.10.0/large":       {"rollback", sqlStores, runs("0.10.0 -large")},
	"0.10.0/unawaited":   {"rollback", allStores, runs("0.10.0 -unawaited")},
	"0.10.0/no-feeds":    {"feeds", "cassandra", runs("0.10.0 -events 1", "0.10.0 -feeds 0 -events 2")},
	"0.10.0/deferred":    {"feeds", "cassandra", runs("0.10.0 -feeds 2 -lose -events 5")},
	"0.10.0/undos":       {"rollback", "sqlite", runs("0.11.0 -undos", "0.10.0 -undos -generation 2")},

	"0.11.0/first":       {"rollback", allStores, runs("0.11.0")},
	"0.11.0/interrupted": {"interrupt", "cassandra", runs("0.11.0")},
	"0.11.0/lanes":       {"rollback", "cassandra", erasedLanes("0.11.0")},
	"0.11.0/letters":     {"rollback", allStores, runs("0.5.0 -letters", "0.11.0 -letters -generation 2")},
	"0.11.0/no-feeds":    {"feeds", "cassandra", runs("0.11.0 -events 1", "0.11.0 -feeds 0 -events 2")},
	"0.11.0/undos":       {"rollback", sqlStores, runs("0.11.0 -undos")},
	"0.11.0/read-model":  {"rollback", sqlStores, runs("0.11.0 -read-model")},
	"0.11.0/copied":      {"ledger", "cassandra", copiedBy("0.11.0")},
}

// erasedLanes handles messages until the release has replaced and erased lanes.
func erasedLanes(release string) func(site) {
	return func(s site) {
		n := wearLanes(s, release)
		awaitErasedLanes(s, `class = 'ready'`)
		n.leave()
	}
}

// copiedBy fills the keyspace with a copy of an SQLite file, in which an entity's events are in several feeds.
func copiedBy(release string) func(site) {
	return func(s site) {
		from := onSQLite.newSite(s.t, s.program)
		from.dir = s.dir // for the application's own files
		runs(release)(from)
		wantMove(release, from, s, "&feeds=account:1", "copied and verified")
	}
}

// runs runs the program once for each release, which its flags may follow.
func runs(lines ...string) func(site) {
	return func(s site) {
		for _, line := range lines {
			version, flags, _ := strings.Cut(line, " ")
			check(s.t, os.WriteFile(s.path(outputFile), []byte(s.run(version, flags)), 0o600))
		}
	}
}

func rolledBackTo(release string) func(site) {
	return runs(release, "0.5.0 -generation 2", release+" -generation 3")
}

func recordingFile(name, kind string) string {
	return filepath.Join("testdata", "recorded", name+"."+kind+".zip")
}

// Each release has recordings, which are small and name no directory of the machine that has made them.
func TestAcceptanceRecordings(t *testing.T) {
	if *record != "" {
		t.Run("record", recordReleases)
	}
	releases, err := exec.CommandContext(t.Context(), "../../.ci/released").Output()
	check(t, err)
	missing := strings.Fields(string(releases))
	for name, r := range recordings {
		missing = slices.DeleteFunc(missing, func(release string) bool { return release == filepath.Dir(name) })
		for kind := range strings.FieldsSeq(r.stores) {
			checkRecording(t, recordingFile(name, kind))
		}
	}
	if len(missing) > 0 {
		t.Errorf("releases without a recording: %v", missing)
	}
}

var machinePath = regexp.MustCompile(`/(tmp|home|root|usr|var|Users)/`)

func checkRecording(t *testing.T, file string) {
	const maxBytes = 300 << 10
	data, err := os.ReadFile(file)
	check(t, err)
	if len(data) > maxBytes {
		t.Errorf("%s has %d bytes, want at most %d", file, len(data), maxBytes)
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	check(t, err)
	for _, f := range archive.File {
		content, err := fs.ReadFile(archive, f.Name)
		check(t, err)
		if path := machinePath.Find(content); path != nil {
			t.Errorf("%s in %s has a path with %s", f.Name, file, path)
		}
	}
}

func recordReleases(t *testing.T) {
	fakeClock := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return !strings.HasPrefix(v, "FAKETIME") && !strings.HasPrefix(v, "LD_PRELOAD=")
	})
	server := servertest.CassandraOptions{Env: fakeClock}.Start(t)
	for name, r := range recordings {
		for _, b := range []backend{onSQLite, onPostgres, {"cassandra", server.Address}} {
			_, err := os.Stat(recordingFile(name, b.kind))
			if os.IsNotExist(err) && strings.Contains(*record, filepath.Dir(name)) && strings.Contains(r.stores, b.kind) {
				inParallel(t, strings.ReplaceAll(name, "/", "-")+"."+b.kind, func(t *testing.T) {
					s := b.newSite(t, r.program)
					r.write(s)
					dump(s)
					pack(s, recordingFile(name, b.kind))
				})
			}
		}
	}
}

// dump puts all of the database into the site's directory.
func dump(s site) {
	switch s.backend {
	case onSQLite:
		for _, table := range []string{"leases", "clusters", "runners", "seats"} { // they have the ID of this machine's boot
			s.execute(`UPDATE ` + table + ` SET boot = '00000000-0000-0000-0000-000000000000' WHERE boot <> ''`)
		}
		s.execute(`PRAGMA wal_checkpoint(TRUNCATE)`)
	case onPostgres:
		out, err := exec.CommandContext(s.t.Context(), "pg_dump", "--no-owner", "--rows-per-insert=1000", s.url).Output()
		check(s.t, err)
		notSQL := regexp.MustCompile(`(?m)^(\\(un)?restrict|-- Dumped) .*\n`)
		check(s.t, os.WriteFile(s.path(dumpFile), notSQL.ReplaceAll(out, nil), 0o600))
	default:
		check(s.t, os.WriteFile(s.path(dumpFile), []byte(dumpKeyspace(s)), 0o600))
	}
}

// pack writes the site's directory to an archive, whose comment is the time of the recording.
func pack(s site, file string) {
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	check(s.t, archive.AddFS(os.DirFS(s.dir)))
	check(s.t, archive.SetComment(time.Now().Add(-*recordAge).UTC().Format(time.RFC3339)))
	check(s.t, archive.Close())
	check(s.t, os.MkdirAll(filepath.Dir(file), 0o750))
	check(s.t, os.WriteFile(file, data.Bytes(), 0o600))
}
