package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

// A section is a group of figures that are measured together, and so share a commit and a machine.
//
// A compared figure needs minRounds rounds, in which the sides take turns if the machine's speed
// matters. Either its program has rounds and prints a row for each, or the section has that many
// passes.
type section struct {
	name   string
	passes int // how often all steps are run, in their order
	steps  []step
}

// A step is a shell command that prints figures.
type step struct {
	command     string
	full, trial string                           // further arguments, for each kind of run
	concurrent  []string                         // further arguments for runs at the same time, which must mostly sleep
	prefix      string                           // for the names of its rows
	read        func(output string) []figure.Row // nil for figure.Parse
}

const (
	// onServer and onLargeServer run a package beside a private PostgreSQL. On the large one, no checkpoint falls into a measurement.
	onServer      = "go run ./bench/speed -with "
	onLargeServer = "go run ./bench/speed -settings 'shared_preload_libraries=pg_stat_statements shared_buffers=512MB max_wal_size=4GB checkpoint_timeout=1h max_connections=200' -with "

	// needJDK25 precedes the commands that run Pekko, which the pages describe on that JDK.
	needJDK25 = `"$JAVA_HOME/bin/java" -version 2>&1 | grep 'version "25' || { echo 'point JAVA_HOME at JDK 25' >&2; exit 1; }; `

	sockets       = "go test -tags full ./gateway/internal/sockets -run '^$' "
	briefFeatures = "-rounds 1 -accounts 50 -warm 10 -for 400ms -webhook 100ms"
	briefEveryday = "-accounts 300 -for 500ms"
	briefVersus   = "-rounds 1 -for 2s -warm 20 -crash=false"
)

// sections lists the short ones first, so that a mistake shows early.
var sections = []section{
	{"logic", 1, []step{{command: onLargeServer + "./bench/features -- -only logic", trial: briefFeatures}}},
	{"features", 1, []step{
		{command: onLargeServer + "./bench/features -- -only 'command|transfer|reminder|signup|message|task|steps|webhook|calls'", trial: briefFeatures},
		// These ratios differ more between two runs than between the rounds of one, so their ranges need a second run.
		{command: onLargeServer + "./bench/features -- -only 'distant (steps|webhook|calls)'", trial: briefFeatures},
	}},
	{"workflows", 1, []step{{command: onServer + "./bench/workflows -- -only rate -steps 3 -callers 64", trial: "-rounds 1 -for 200ms"}}},
	{"sockets", minRounds, []step{
		{command: sockets + "-bench IdleSockets -benchtime 1x", read: readSockets},
		{command: sockets + "-bench PushToSockets", full: "-benchtime 400x", trial: "-benchtime 3x", read: readSockets},
	}},
	{"transactions", 1, []step{{command: onServer + "./bench/tasks -- -only 'index-commands|transfers|merchant'", full: "-for 1500ms", trial: "-for 100ms"}}},
	{"recovery", minRounds, []step{
		{command: onServer + "./bench/recovery --", concurrent: []string{"", "-silent"}},
		{command: "go run ./bench/recovery", concurrent: []string{"", "-silent"}, prefix: "in memory: "},
	}},
	// Timeouts decide a recovery, and the machine's speed does not, so Pekko need not take turns with Troupe.
	{"recovery-pekko", minRounds, []step{
		{command: needJDK25 + "mvn -B -q -f bench/pekko compile"},
		{command: "bench/pekko/pekko run", concurrent: []string{"kill-oldest", "kill-silent"}, read: readPekko},
	}},
	{"everyday", minRounds, []step{{command: onServer + "./bench/everyday -- -rates 200,1000", full: "-for 5s", trial: briefEveryday}}},
	{"read-model", 1, []step{
		{command: onServer + "./bench/everyday -- -sides events,projected -rates 60,200", trial: briefEveryday, prefix: "default: "},
		{command: onServer + "./bench/everyday -- -sides events,projected -rates 60,200 -gather 1s", trial: briefEveryday, prefix: "1 s: "},
	}},
	{"cold", 1, []step{{command: onServer + "./bench/everyday -- -sides events -cold -rates 200,500,1000", full: "-accounts 1000000 -for 15s", trial: briefEveryday}}},
	{"orders", 1, []step{{command: onLargeServer + "./bench/orders --", trial: briefVersus}}},
	{"market", 1, []step{{command: onLargeServer + "./bench/market -- -styles plain,together", full: "-warm 1000", trial: briefVersus}}},
	{"overload", minRounds, []step{{command: "go run ./bench/overload", full: "-chart docs/benchmarks/overload.svg"}}},
	{"durable", 1, []step{{
		command: needJDK25 + "go run ./bench/speed -release '' -only '^(1,000 entities, (un)?keyed$|One entity|Stored|Three nodes|Durable messages|SQLite, 1,000|An idle)'",
		full:    "-rounds 5", trial: "-rounds 1 -for 200ms",
	}}},
	{"memory", 1, []step{{command: needJDK25 + "go run ./bench -pekko -systems troupe -works idle-entity-bytes", full: "-rounds 3", trial: "-rounds 1"}}},
	{"asks", 1, []step{{
		command: needJDK25 + "go run ./bench -pekko -systems troupe -works '^(ask-actors-64|sharded-ask-64|sharded-ask-64-entity)$'",
		full:    "-rounds 15", trial: "-rounds 1",
	}}},
	{"cassandra-events", 1, []step{{command: "make bench-cassandra-append", read: readPasses}}},
	{"cassandra-nodes", 1, []step{{command: "make bench-cassandra-nodes", read: readTables}}},
	{"cassandra-operations", 1, []step{{command: "make bench-cassandra-operations", read: readTables}}},
}

// selectSections returns the sections whose names are separated by spaces.
func selectSections(names string) (selected []section, err error) {
	if names == "all" {
		return sections, nil
	}
	var knownNames []string
	for _, s := range sections {
		knownNames = append(knownNames, s.name)
	}
	for name := range strings.FieldsSeq(names) {
		i := slices.Index(knownNames, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no section %q; choose all, or some of %s", name, strings.Join(knownNames, " "))
		}
		selected = append(selected, sections[i])
	}
	return selected, nil
}
