package main

const (
	plainTests = "tests"
	otherTests = "servers" // after plainTests, it runs only what those have left out
	longTests  = "long"    // it runs only the tests that read the size

	servers    = "full,postgres,browser,processes"
	acceptance = "acceptance"
	installed  = ".ci/acceptance -json"

	commitPath = "./persist/... ./internal/entities/engine ./entity ./internal/basics/batch ./internal/entities/inbox ./internal/entities/txn/... ./store ./deliver/internal/e2e ./test/swarm"
	// besideCommits matches those tests of these packages that are about other features.
	besideCommits = "Task|Attempt|Limit|Permit|Slot|Stream|Watch|Connection|Push|Presence|Expir|Reminder|Index|Poison|Crashes|Argument|Fields"

	// Under the race detector, these packages together take longer than one job may.
	slowClusters  = "./shard ./test/nodetest"
	slowScenarios = "./test/deploytest ./test/outcomes ./manage/internal/e2e"
	slowWorkflows = "./workflow/..."
)

// commit is CI.
var commit = list{niceness: 19, foreground: []job{
	{name: plainTests, script: "go test -json ./...", packages: "./..."},
	{name: "provision", script: ".ci/provision"},
	{name: otherTests, packages: "./...", groups: servers},
	{name: "service", groups: "postgres", packages: "./bench/service"},
	{name: "figures", packages: "./bench/figures"},
	{name: "kafka-grpc", packages: "./examples/kafka ./examples/grpc"},
	{name: "typecheck", script: "make typecheck"},
	{name: "mypy", script: `"${TROUPE_SERVERS:-$HOME/.cache/troupe}/websockets-17.4/bin/mypy" --strict --cache-dir /dev/null examples/fleet/testdata/client.py`},
	{name: "faults-account", groups: "faults", packages: "./examples/account", run: "^TestBalancesAreExactUnderFaults$/^postgres$/^coordinator$"},
	{name: "cassandra-core", tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra$", skip: "^TestCassandra$/^Features$", args: "-parallel 6"},
	{name: "stored-data", runner: installed, tag: acceptance, packages: "./test/compat ./internal/testing/tier", run: "^TestAcceptance", args: "-parallel 10"},
	{name: "upgrade", runner: installed, tag: acceptance, packages: "./examples/shop ./examples/quickstart", run: "^TestAcceptance", args: "-parallel 4"},
	{name: "released-docs", runner: installed, tag: acceptance, packages: "./examples/quickstart", run: "^TestReleasedDocs"},
	{name: "race", runner: ".ci/race", packages: commitPath, skip: besideCommits},
}, background: []job{
	{name: "install", script: `.ci/programs "$ACCEPTANCE_PROGRAMS"`},
	{name: "tidy", script: ".ci/tidy"},
	{name: "vet", script: "make vet-source"},
	{name: "troupevet", script: "make vet-examples"},
	{name: "staticcheck", script: "make staticcheck"},
	{name: "golangci-lint", script: "make lint-new"},
	{name: "seeds", script: "make -k swarm lifetime REPLAY='-seeds 15'"},
}}

// release is the release check. A release must also pass CI.
var release = list{niceness: 5, foreground: []job{
	{name: "cassandra-features", tag: acceptance, packages: "./store/cassandra", run: "^TestCassandra$/^Features$", args: "-parallel 6"},
	{name: "cassandra-replicas", tag: acceptance, packages: "./store/cassandra ./examples/settlement ./examples/shop", run: "^TestReplicas(UnderAWorkload)?$", args: "-p 1 -replicas"},
	{name: "cassandra-programs", tag: acceptance, packages: "./cmd/troupe ./examples/account ./examples/agent ./examples/settlement ./examples/shop", run: "^TestCassandra", args: "-parallel 6"},
	{name: "cassandra-upgrade", runner: installed, tag: acceptance, packages: "./test/compat", run: "^TestCassandra", args: "-parallel 4"},
	{name: "faults-examples", groups: "faults", packages: "./examples/account ./examples/agent ./examples/dadbot ./examples/fleet ./examples/lobby ./examples/shop", run: "UnderFaults$|^TestIsolated", args: "-parallel 4"},
	{name: "faults-import", groups: "faults,postgres,long", packages: "./cmd/troupe", run: "UnderFaults$"},
	{name: "faults-operators", groups: "faults", packages: "./examples/account ./examples/internal/faulttest", run: "^Test(NodeOnARestoredDump|ABadRelease)", args: "-p 1"},
	{name: "upgrade-account", runner: installed, tag: acceptance, packages: "./examples/account", run: "^TestAcceptance", args: "-parallel 4"},
	// The traffic of each DadBot cluster has a fixed rate, and takes most of a core.
	{name: "upgrade-dadbot", runner: installed, tag: acceptance, packages: "./examples/dadbot", run: "^TestAcceptance", args: "-parallel 1"},
	{name: "process-workloads", tag: acceptance, packages: "./examples/internal/faulttest", run: "^TestWorkload", script: "make process-workloads"},
	{name: "kubernetes", tag: acceptance, packages: "./k8s ./examples/dadbot", run: "^Test(Kubernetes|Failover)", args: "-parallel 6"},
	{name: "chaos", tag: "chaos", packages: "./test/chaos/...", run: "^Test(OneSideSurvives|Outcomes|NobodyIsDowned)", script: "make -k chaos-quick chaos-loss chaos-slow DURATION=1m"},
	{name: "kafka", tag: acceptance, packages: "./examples/kafka", run: "^TestKafka"},
	onPostgreSQL("13"), // the oldest that is supported
	onPostgreSQL("18"),
	{name: "modules", groups: servers + ",long", packages: "./bench/... ./test/chaos/... ./test/linear/..."},
	{name: "growth", groups: "postgres,long", packages: "./test/growth", run: "^Test(TenTimes|ARunTakes)"},
	{name: "slow-disk", script: "go run ./bench/overload -disk -nodes 3"},
	{name: "quic", packages: "./transport/quic", run: "^TestSuite", args: "-each-security"},
	{name: "screenshots", groups: servers, packages: "./manage/internal/e2e", run: "^TestScreenshot", args: `-manual "$PWD/bin"`},
}, background: []job{
	{name: "fresh-swarm", script: "make swarm REPLAY='-fresh -for 10m'"},
	{name: "fresh-lifetime", script: "make lifetime REPLAY='-fresh -for 5m'"},
	{name: "replay", tag: acceptance, packages: "./test/replay ./internal/testing/replay"},
	{name: "replay-seeds", script: "make -k swarm lifetime REPLAY='-seeds 10 -times 3'"},
	{name: "sim", script: "make sim"},
	{name: longTests, packages: "./...", groups: "long"},
	{name: "race-features", runner: ".ci/race", packages: commitPath, run: besideCommits}, // CI's race has their other tests
	{name: "race-load", runner: ".ci/race", groups: "postgres", packages: "./store/postgres ./test/overload", run: "Share(ARequest|d)|RefusedCall|HangOrPanic|OnlyPlain|Patient"},
	{name: "race-clusters", runner: ".ci/race", packages: slowClusters},
	{name: "race-scenarios", runner: ".ci/race", packages: slowScenarios},
	{name: "race-workflows", runner: ".ci/race", packages: slowWorkflows},
	{name: "race-modules", runner: ".ci/race", packages: "./bench/internal/report ./test/chaos/... ./test/linear"},
	{name: "race-rest", runner: ".ci/race", packages: "./...", except: commitPath + " ./test/overload " + slowClusters + " " + slowScenarios + " " + slowWorkflows},
	{name: "fuzz", packages: "./... ./bench/... ./test/...", run: "^Fuzz", script: ".ci/fuzz 60"},
	{name: "vet-cross", script: "make vet-cross"},
	{name: "image", script: "test/install/image"},
	{name: "clients", script: "make -k openapi clients"},
}}

// onPostgreSQL runs the store's tests on another major version than the installed one.
func onPostgreSQL(version string) job {
	const packages = "./store/postgres/... ./store/internal/e2e ./app/internal/e2e ./test/relay"
	return job{name: "postgres-" + version, runner: ".ci/with-postgres " + version + " go test -json", groups: "postgres", packages: packages}
}
