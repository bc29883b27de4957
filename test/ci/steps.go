package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	plainTests = "tests"
	servers    = "full,postgres,browser,processes"
	// fullConstraint begins the build constraint of the files that every step but plainTests compiles.
	fullConstraint = `^//go:build \(?full \|\| acceptance\)?`
	acceptance     = "acceptance"
	installed      = ".ci/acceptance -json"
	sec            = time.Second

	commitPath = "./persist/... ./internal/entities/engine ./entity ./internal/basics/batch ./internal/entities/inbox ./internal/entities/txn/... ./store ./deliver/internal/e2e ./test/swarm"
	// smallOverloads matches the tests of overload that the race detector runs within the time of a rotated step.
	smallOverloads = "Refused|InMemory|Persistent|Hang|Outage|Missing|LimitBytes|SideBySide"
	// besideCommits matches those tests of these packages that are about other features. They are rotated.
	besideCommits = "Task|Attempt|Limit|Permit|Slot|Stream|Watch|Connection|Push|Presence|Expir|Reminder|Index|Poison|Crashes|Argument|Fields"
)

// steps has every check of the project. Those of one schedule run in this order, unless they are rotated.
var steps = slices.Concat(required, byArea(), processes, cassandra, releaseOnly)

var required = []step{
	{name: plainTests, cost: 300 * sec, script: "go test -json ./...", packages: "./..."},
	{name: "provision", cost: 120 * sec, script: ".ci/provision"},
	{name: "servers", cost: 600 * sec, packages: "./...", groups: servers, resumes: true},
	{name: "typecheck", cost: 10 * sec, script: "make typecheck"},
	{name: "mypy", cost: 10 * sec, script: `"${TROUPE_SERVERS:-$HOME/.cache/troupe}/websockets-17.4/bin/mypy" --strict --cache-dir /dev/null examples/fleet/testdata/client.py`},
	{name: "stored-data", cost: 60 * sec, runner: installed, tag: acceptance, packages: "./test/compat ./internal/testing/tier", run: "^TestAcceptance", args: "-parallel 10"},
	{name: "upgrade", cost: 130 * sec, runner: installed, tag: acceptance, packages: "./examples/shop ./examples/quickstart", run: "^TestAcceptance", args: "-parallel 4"},
	{name: "race", cost: 200 * sec, runner: ".ci/race", packages: commitPath, skip: besideCommits},

	{name: "install", when: background, cost: 130 * sec, script: `.ci/programs "$ACCEPTANCE_PROGRAMS"`},
	{name: "tidy", when: background, cost: 60 * sec, script: ".ci/tidy"},
	{name: "vet", when: background, cost: 25 * sec, script: "make vet-source"},
	{name: "troupevet", when: background, cost: 30 * sec, script: "make vet-examples"},
	{name: "staticcheck", when: background, cost: 100 * sec, script: "make staticcheck"},
	{name: "golangci-lint", when: background, cost: 60 * sec, script: "make lint-new"},
	{name: "apidiff", when: background, cost: 20 * sec, script: "make apidiff"},
}

// An area is a set of packages with a step each for the race detector, the long tests and fuzzing.
// It has no step whose cost is 0.
type area struct {
	name             string
	half             string // if set, these first letters of tests and the rest have a race step each
	race, long, fuzz time.Duration
	packages         string
}

var areas = []area{
	{"cluster", "", 220 * sec, 90 * sec, 30 * sec, ". ./actor/... ./discover/... ./internal/... ./k8s/... ./sbr/... ./transport/... ./wire/... ./test/nodetest ./test/stormtest"},
	{"relay", "", 190 * sec, 40 * sec, 0, "./test/relay"},
	{"sharding", "[A-Q]", 160 * sec, 90 * sec, 25 * sec, "./placement/... ./shard/... ./singleton/... ./test/loadtest"},
	{"entities", "[A-P]", 190 * sec, 80 * sec, 20 * sec, "./deliver/... ./entity/... ./persist/... ./test/growth ./test/swarm"},
	{"overload", "", 0, 90 * sec, 0, "./test/overload"}, // its race steps are listed below
	{"workflows", "[A-B]", 300 * sec, 70 * sec, 20 * sec, "./outbox/... ./sqlstep/... ./workflow/..."},
	{"storage", "", 150 * sec, 60 * sec, 35 * sec, "./crdt/... ./projection/... ./replica/... ./store/... ./topic/... ./test/compat"},
	{"operations", "", 260 * sec, 70 * sec, 35 * sec, "./app/... ./client/... ./cmd/... ./gateway/... ./intercept/... ./manage/... ./troupetest/... ./test/arch ./test/ci"},
	{"examples", "", 130 * sec, 0, 20 * sec, "./examples/... ./bench/internal/report ./test/chaos/... ./test/linear"},
}

func byArea() []step {
	var all []step
	for _, a := range areas {
		race := step{name: "race-" + a.name, when: rotated, cost: a.race, packages: a.packages, groups: "long", runner: ".ci/race"}
		if a.half != "" {
			second := race
			race.name, race.run = race.name+"-1", "^Test"+a.half
			second.name, second.skip = second.name+"-2", "^Test"+a.half
			all = append(all, second)
		}
		all = append(all, race,
			step{name: "long-" + a.name, when: rotated, cost: a.long, packages: a.packages, groups: "long"},
			step{name: "fuzz-" + a.name, when: rotated, cost: a.fuzz, packages: a.packages, run: "^Fuzz", script: ".ci/fuzz 15 " + a.packages},
		)
	}
	return slices.DeleteFunc(all, func(s step) bool { return s.cost == 0 })
}

var processes = on(rotated, []step{
	{name: "faults-payments", cost: 110 * sec, groups: "faults", packages: "./examples/account ./examples/shop", run: "UnderFaults$", args: "-parallel 4"},
	{name: "faults-relay", cost: 100 * sec, groups: "faults", packages: "./examples/shop", run: "^TestIsolated"},
	{name: "faults-live", cost: 150 * sec, groups: "faults", packages: "./examples/agent ./examples/dadbot ./examples/fleet ./examples/lobby", run: "UnderFaults$", args: "-parallel 4"},
	{name: "faults-import", cost: 120 * sec, groups: "faults,postgres,long", packages: "./cmd/troupe", run: "UnderFaults$"},
	{name: "faults-operators", cost: 60 * sec, groups: "faults", packages: "./examples/account ./examples/internal/faulttest", run: "^Test(NodeOnARestoredDump|ABadRelease)", args: "-p 1"},
	{name: "upgrade-account", cost: 100 * sec, runner: installed, tag: acceptance, packages: "./examples/account", run: "^TestAcceptance", args: "-parallel 4"},
	{name: "upgrade-dadbot", cost: 80 * sec, runner: installed, tag: acceptance, packages: "./examples/dadbot", run: "^TestAcceptance", args: "-parallel 4"},
	{name: "kubernetes", cost: 70 * sec, tag: acceptance, packages: "./k8s ./examples/dadbot", run: "^Test(Kubernetes|Failover)", args: "-parallel 6"},
	{name: "chaos", cost: 100 * sec, tag: "chaos", packages: "./test/chaos/...", run: "^Test(OneSideSurvives|Outcomes)", script: "make chaos-quick"},
	{name: "modules", cost: 110 * sec, groups: servers, packages: "./bench/... ./test/chaos/... ./test/linear/..."},
	{name: "replay", cost: 110 * sec, tag: acceptance, packages: "./test/replay ./internal/testing/replay"},
	{name: "growth", cost: 60 * sec, groups: "postgres,long", packages: "./test/growth", run: "^Test(TenTimes|ARunTakes)"},
	{name: "orders", cost: 80 * sec, groups: "long", packages: "./bench/orders ./bench/market"},
	{name: "sim", cost: 90 * sec, packages: "./internal/testing/sim ./shard/internal/shardsim", script: "make sim"},
	{name: "lifetime", cost: 60 * sec, packages: "./test/swarm", run: "^TestLifetime", args: "-seeds 100"},
	{name: "race-overload", cost: 120 * sec, runner: ".ci/race", packages: "./test/overload", groups: "long", run: smallOverloads},
	{name: "quic", cost: 15 * sec, packages: "./transport/quic", run: "^TestSuite", args: "-each-security"},
	{name: "openapi", cost: 60 * sec, packages: "./gateway ./examples/shop", run: "^$", script: ".ci/openapi"},
	{name: "vet-cross", cost: 50 * sec, packages: "./...", run: "^$", script: "make vet-cross"},
})

var cassandra = on(rotated, []step{
	{name: "cassandra-core", cost: 140 * sec, tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra", skip: "^TestCassandra$/^Full$", args: "-parallel 6"},
	cassandraFeatures("features-1", "[A-K]", 110*sec),
	cassandraFeatures("features-2", "[^A-K]", 200*sec),
	{name: "cassandra-examples", cost: 80 * sec, tag: acceptance, packages: "./examples/account ./examples/shop", run: "^TestCassandra", args: "-parallel 6"},
	{name: "cassandra-cli", cost: 70 * sec, tag: acceptance, packages: "./cmd/troupe", run: "^TestCassandra", args: "-parallel 6"},
	{name: "cassandra-stored-data", cost: 110 * sec, runner: installed, tag: acceptance, packages: "./test/compat", run: "^TestCassandra", skip: "AcrossReleases/^(lanes|rolling)$", args: "-parallel 4"},
})

// cassandraFeatures selects tests of the store with all features by their first letter.
func cassandraFeatures(name, letters string, cost time.Duration) step {
	run := fmt.Sprint("^TestCassandra$/^Full$/^", letters)
	return step{name: "cassandra-" + name, cost: cost, tag: acceptance, packages: "./store/cassandra", run: run, args: "-parallel 6"}
}

var releaseOnly = on(release, []step{
	{name: "mixed", cost: 250 * sec, tag: acceptance, packages: "./examples/shop ./examples/internal/faulttest", run: "^TestMixed", script: "make mixed"},
	{name: "previous-tests", cost: 600 * sec, script: ".ci/previous-tests"},
	{name: "race-overload-large", cost: 600 * sec, runner: ".ci/race", packages: "./test/overload", groups: "long", skip: smallOverloads},
	{name: "swarm", cost: 330 * sec, packages: "./test/swarm", script: "make swarm"},
	{name: "lifetime-large", cost: 300 * sec, packages: "./test/swarm", run: "^TestLifetime", script: "make lifetime FIRST=100"},
	{
		name: "race-servers", cost: 600 * sec, runner: ".ci/race", groups: servers,
		packages: "./app/... ./cmd/... ./examples/... ./gateway/... ./manage/... ./outbox/... ./projection/... ./sqlstep/... ./store/... ./test/linear ./test/relay ./workflow/internal/e2e",
	},
	onPostgreSQL("13"), // the oldest that is supported
	onPostgreSQL("18"),
	{name: "cassandra-upgrade", cost: 240 * sec, runner: installed, tag: acceptance, packages: "./test/compat", run: "^TestCassandra", args: "-parallel 4"},
	{name: "cassandra-agent", cost: 90 * sec, tag: acceptance, packages: "./examples/agent", run: "^TestCassandra"},
	{name: "cassandra-replicas", cost: 1200 * sec, tag: acceptance, packages: "./store/cassandra ./examples/shop", run: "^TestReplicas", script: "make cassandra-replicas"},
	{name: "cassandra-large", cost: 1200 * sec, tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra$/^Full$", script: "make cassandra-large"},
	{name: "cassandra-paxos-v1", cost: 360 * sec, tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra$", script: "make cassandra-paxos-v1"},
	{name: "cassandra-scaling", cost: 300 * sec, tag: acceptance, packages: "./store/cassandra/internal/costs", run: "^TestScaling", script: "make cassandra-scaling"},
	{name: "chaos-tolerance", cost: 150 * sec, tag: "chaos", packages: "./test/chaos", run: "^TestNobodyIsDowned", script: "make chaos-loss chaos-slow DURATION=1m"},
	{name: "screenshots", cost: 30 * sec, groups: servers, packages: "./manage/internal/e2e", run: "^TestScreenshot", args: `-manual "$PWD/bin"`},
	{name: "image", cost: 90 * sec, script: ".ci/image"},
	{name: "clients", cost: 90 * sec, script: "make clients"},
})

// onPostgreSQL runs the store's tests on another major version than the installed one.
func onPostgreSQL(version string) step {
	return step{
		name: "postgres-" + version, cost: 180 * sec, runner: ".ci/with-postgres " + version + " go test -json", groups: "postgres",
		packages: "./store/postgres/... ./store/internal/e2e ./app/internal/e2e ./test/relay",
	}
}

// on gives steps a schedule.
func on(when schedule, steps []step) []step {
	for i := range steps {
		steps[i].when = when
	}
	return steps
}
