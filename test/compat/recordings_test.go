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
	record    = flag.Bool("record", false, "write the missing recordings of the latest release; see .ci/record")
	recordAge = flag.Duration("record.age", 0, "how far .ci/record has set back the clocks of programs and servers")
)

// A recording is what real releases have left in a [site].
type recording struct {
	program string
	stores  string

	// Only the recordings of the latest release can be written again, because the programs need its API.
	base  string // the recording that write continues, if any
	write func(site)
}

const sqlStores, allStores = "sqlite postgres", "sqlite postgres cassandra"

// recordings are named after the release that has written last.
var recordings = map[string]recording{
	"0.1.0/coordinator": {program: "bank", stores: sqlStores},
	"0.1.0/ring":        {program: "bank", stores: sqlStores},
	"0.1.0/remembered":  {program: "bank", stores: sqlStores},
	"0.2.0/first":       {program: "ledger", stores: allStores},
	"0.2.0/rolled-back": {program: "ledger", stores: allStores}, // after 0.2.0 and 0.5.0
	"0.3.0/first":       {program: "trips", stores: sqlStores},
	"0.3.0/rolled-back": {program: "trips", stores: sqlStores}, // after 0.3.0 and 0.5.0
	"0.4.0/first":       {program: "rollback", stores: allStores},
	"0.4.0/rolled-back": {program: "rollback", stores: allStores},   // after 0.4.0 and 0.5.0
	"0.4.0/unindexed":   {program: "rollback", stores: "cassandra"}, // after 0.4.0 and 0.5.0
	"0.4.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.5.0/first":       {program: "rollback", stores: allStores},
	"0.5.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.5.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.5.0/letters":     {program: "rollback", stores: allStores},
	"0.6.0/first":       {program: "rollback", stores: allStores},
	"0.6.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.6.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.6.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.7.0/first":       {program: "rollback", stores: allStores},
	"0.7.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.7.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.7.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.8.0/first":       {program: "rollback", stores: allStores},
	"0.8.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.8.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.8.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.9.0/first":       {program: "rollback", stores: allStores},
	"0.9.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.9.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.9.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0

	"0.10.0/first":       {program: "rollback", stores: allStores},
	"0.10.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.10.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.10.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.10.0/large":       {program: "rollback", stores: sqlStores},
	"0.10.0/unawaited":   {program: "rollback", stores: allStores},
	"0.10.0/no-feeds":    {program: "feeds", stores: "cassandra"},
	"0.10.0/deferred":    {program: "feeds", stores: "cassandra"},
	"0.10.0/undos":       {program: "rollback", stores: "sqlite"}, // after 0.11.0

	"0.10.0/refunded-twice": {program: "rollback", stores: "sqlite"},

	"0.11.0/first":       {program: "rollback", stores: allStores},
	"0.11.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.11.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.11.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.11.0/no-feeds":    {program: "feeds", stores: "cassandra"},
	"0.11.0/undos":       {program: "rollback", stores: sqlStores},
	"0.11.0/read-model":  {program: "rollback", stores: sqlStores},
	"0.11.0/copied":      {program: "ledger", stores: "cassandra"},

	"0.12.0/first":       {program: "rollback", stores: allStores},
	"0.12.0/interrupted": {program: "interrupt", stores: "cassandra"},
	"0.12.0/lanes":       {program: "rollback", stores: "cassandra"},
	"0.12.0/letters":     {program: "rollback", stores: allStores}, // after 0.5.0
	"0.12.0/no-feeds":    {program: "feeds", stores: "cassandra"},
	"0.12.0/undos":       {program: "rollback", stores: sqlStores},
	"0.12.0/read-model":  {program: "rollback", stores: sqlStores},
	"0.12.0/copied":      {program: "ledger", stores: "cassandra"},
	"0.12.0/builds":      {program: "rollback", stores: allStores},
	"0.12.0/outcomes":    {program: "rollback", stores: allStores},

	"0.13.0/first":       {program: "rollback", stores: allStores, write: runs("")},
	"0.13.0/interrupted": {program: "interrupt", stores: "cassandra", write: runs("")},
	"0.13.0/lanes":       {program: "rollback", stores: "cassandra", write: eraseLanes},
	"0.13.0/letters":     {program: "rollback", stores: allStores, base: "0.5.0/letters", write: runs("-letters -generation 2")},
	"0.13.0/no-feeds":    {program: "feeds", stores: "cassandra", write: runs("-events 1", "-feeds 0 -events 2")},
	"0.13.0/undos":       {program: "rollback", stores: sqlStores, write: runs("-undos")},
	"0.13.0/read-model":  {program: "rollback", stores: sqlStores, write: runs("-read-model")},
	"0.13.0/copied":      {program: "ledger", stores: "cassandra", write: copyFromSQLite},
	"0.13.0/builds":      {program: "rollback", stores: allStores, write: runs("-builds")},
	"0.13.0/outcomes":    {program: "rollback", stores: allStores, write: runs("-outcomes")},
	"0.13.0/counts":      {program: "rollback", stores: sqlStores, write: runs("-counts")},
	"0.13.0/fields":      {program: "rollback", stores: allStores, write: runs("-fields")},
	"0.13.0/verdicts":    {program: "member", stores: sqlStores, write: func(s site) { removeAMember(s, previous) }},
}

// eraseLanes handles messages until the release has replaced and erased lanes.
func eraseLanes(s site) {
	n := wearLanes(s, previous)
	awaitErasedLanes(s, `class = 'ready'`)
	n.leave()
}

// copyFromSQLite fills the keyspace with a copy of an SQLite file, in which an entity's events are in several feeds.
func copyFromSQLite(s site) {
	from := onSQLite.newSite(s.t, s.program)
	from.dir = s.dir // for the application's own files
	runs("")(from)
	wantMove(previous, from, s, "&feeds=account:1", "copied and verified")
}

// runs runs the program of the latest release once for each line of flags.
func runs(lines ...string) func(site) {
	return func(s site) {
		for _, flags := range lines {
			check(s.t, os.WriteFile(s.path(outputFile), []byte(s.run(previous, flags)), 0o600))
		}
	}
}

func recordingFile(name, kind string) string {
	return filepath.Join("testdata", "recorded", name+"."+kind+".zip")
}

// Each release has recordings, which are small and name no directory of the machine that has made them.
func TestAcceptanceRecordings(t *testing.T) {
	if *record {
		t.Run("record", recordRelease)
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

func recordRelease(t *testing.T) {
	fakeClock := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return !strings.HasPrefix(v, "FAKETIME") && !strings.HasPrefix(v, "LD_PRELOAD=")
	})
	server := servertest.CassandraOptions{Env: fakeClock}.Start(t)
	for name, r := range recordings {
		for _, b := range []backend{onSQLite, onPostgres, {"cassandra", server.Address}} {
			_, err := os.Stat(recordingFile(name, b.kind))
			if os.IsNotExist(err) && r.write != nil && strings.Contains(r.stores, b.kind) {
				inParallel(t, strings.ReplaceAll(name, "/", "-")+"."+b.kind, func(t *testing.T) {
					s := r.initialSite(t, b)
					r.write(s)
					dump(s)
					pack(s, recordingFile(name, b.kind))
				})
			}
		}
	}
}

// initialSite returns the site that the recording is written in.
func (r recording) initialSite(t *testing.T, b backend) site {
	if r.base != "" {
		return b.restore(t, r.base)
	}
	return b.newSite(t, r.program)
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
