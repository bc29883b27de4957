package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/bench/internal/figure"
)

// A section is a group of figures that are measured together, and so share a commit and a machine.
type section struct {
	name  string
	steps []step
}

// A step is a shell command that prints figures.
type step struct {
	command     string
	full, trial string                           // further arguments, for each kind of run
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
	briefEveryday = "-accounts 300 -for 500ms"
	briefVersus   = "-rounds 1 -for 2s -warm 20 -crash=false"
)

// sections lists the short ones first, so that a mistake shows early.
var sections = []section{
	{"features", []step{{command: onLargeServer + "./bench/features --", trial: "-accounts 50 -warm 10 -for 400ms -webhook 100ms"}}},
	{"workflows", []step{{command: onServer + "./bench/workflows -- -only rate -steps 3 -callers 64", trial: "-rounds 1 -for 200ms"}}},
	{"sockets", []step{
		{command: sockets + "-bench IdleSockets -benchtime 1x", read: readSockets},
		{command: sockets + "-bench PushToSockets", full: "-benchtime 400x", trial: "-benchtime 3x", read: readSockets},
	}},
	{"transactions", []step{{command: onServer + "./bench/tasks -- -only 'index-commands|transfers|merchant'", full: "-for 1500ms", trial: "-for 100ms"}}},
	{"recovery", []step{
		{command: repeated(onServer + "./bench/recovery"), full: "3", trial: "1"},
		{command: repeated(onServer + "./bench/recovery -- -silent"), full: "3", trial: "1"},
	}},
	{"everyday", []step{{command: onServer + "./bench/everyday -- -rates 200,1000", trial: briefEveryday}}},
	{"read-model", []step{
		{command: onServer + "./bench/everyday -- -sides events,projected -rates 60,200", trial: briefEveryday, prefix: "default: "},
		{command: onServer + "./bench/everyday -- -sides events,projected -rates 60,200 -gather 1s", trial: briefEveryday, prefix: "1 s: "},
	}},
	{"cold", []step{{command: onServer + "./bench/everyday -- -sides events -cold -rates 200,500,1000", full: "-accounts 1000000 -for 15s", trial: briefEveryday}}},
	{"orders", []step{{command: onLargeServer + "./bench/orders --", trial: briefVersus}}},
	{"market", []step{{command: onLargeServer + "./bench/market -- -styles plain,together", full: "-warm 1000", trial: briefVersus}}},
	{"overload", []step{{command: "go run ./bench/overload", full: "-chart docs/benchmarks/overload.svg"}}},
	{"durable", []step{{
		command: needJDK25 + "go run ./bench/speed -release '' -only '^(1,000 entities, (un)?keyed$|One entity|Stored|Three nodes|Durable messages|SQLite, 1,000|An idle)'",
		full:    "-rounds 5", trial: "-rounds 1 -for 200ms",
	}}},
	{"memory", []step{{command: needJDK25 + "go run ./bench -pekko -systems troupe -works idle-entity-bytes -rounds 1"}}},
	{"asks", []step{{
		command: needJDK25 + "go run ./bench -pekko -systems troupe -works '^(ask-actors-64|sharded-ask-64|sharded-ask-64-entity)$'",
		full:    "-rounds 3", trial: "-rounds 1",
	}}},
	{"cassandra-events", []step{{command: "make bench-cassandra-append", read: readTables}}},
	{"cassandra-nodes", []step{{command: "make bench-cassandra-nodes", read: readTables}}},
	{"cassandra-operations", []step{{command: "make bench-cassandra-operations", read: readTables}}},
}

// specialSections are measured only by name. Pekko's recovery takes seven minutes, and its timeouts alone determine it.
var specialSections = []section{
	{"pekko-recovery", []step{
		{command: needJDK25 + "mvn -B -q -f bench/pekko compile"},
		{command: repeated("bench/pekko/pekko run kill-oldest"), full: "3", trial: "1", read: readPekko},
		{command: repeated("bench/pekko/pekko run kill-silent"), full: "3", trial: "1", read: readPekko},
	}},
}

// repeated returns a command that runs the given one as often as its argument says.
func repeated(command string) string {
	return `repeat() { for _ in $(seq "$1"); do ` + command + `; done; }; repeat`
}

// selectSections returns the sections whose names are separated by spaces.
func selectSections(names string) (selected []section, err error) {
	if names == "all" {
		return sections, nil
	}
	known := slices.Concat(sections, specialSections)
	var knownNames []string
	for _, s := range known {
		knownNames = append(knownNames, s.name)
	}
	for name := range strings.FieldsSeq(names) {
		i := slices.Index(knownNames, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no section %q; choose all, or some of %s", name, strings.Join(knownNames, " "))
		}
		selected = append(selected, known[i])
	}
	return selected, nil
}
