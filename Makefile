# `make` lists the main targets. Those that install tools or servers need the network; the others work
# offline once the Go modules are downloaded.

GO       ?= go
MODULES  = $$($(GO) list -m -f '{{.Dir}}')
PACKAGES = $$($(GO) list -m -f '{{.Dir}}/...')
# As in .golangci.yml: Go compiles a main package again for each set of tags.
TAGS     = acceptance,chaos
FUZZ     ?= 1800
SEEDS    ?= 1600
KILLS    ?= 10
DURATION ?= 10m
BASE     ?= bin/bench-base.txt
HOT      ?= . ./actor ./shard ./transport ./wire

# Every target also compiles the costly tests.
export GOFLAGS += -tags=full

TSC_VERSION  = 7.1.2
LINT_VERSION = 2.12.2
LINT         = bin/golangci-lint-$(LINT_VERSION)
# Its cache has absolute paths. With those of another checkout, it would report generated files and exclude the wrong ones.
export GOLANGCI_LINT_CACHE = $(CURDIR)/bin/lint-cache
# golangci-lint and the check of conditions report only the lines added since this commit.
SINCE ?= $(shell sed -nE 's/^\#\# [0-9.]+ \(commit ([0-9a-f]+)\)$$/\1/p' CHANGELOG.md | head -n 1)

.DEFAULT_GOAL := help
.PHONY: help acceptance bench bench-compare bench-quick bench-tasks chaos chaos-loss chaos-quick chaos-slow cover field fmt fuzz integration kills lint moves mutants projection-soak race run sbr-graphs scale schedules sim staticcheck test tools vet vet-cross vet-source workloads

# The comment after a target puts it in a group: the main ones, or bench, soak or other.
mark    = \#
list    = awk -F ':.*$(mark)$(1)$(mark) ' '/^[a-z0-9-]+:/ && NF == 2 { printf "  make %-22s %s\n", $$1, $$2 }' Makefile
targets = $(shell sed -nE 's/^([a-z0-9-]+):.*$(mark)$(1)$(mark) .*/\1/p' Makefile)

# These targets run tests that a plain go test skips.
cover kills moves projection-soak screenshots: export TROUPE_TESTS = postgres,browser,processes
scale: export TROUPE_TESTS = long

.PHONY: help-all benchmarks soaks screenshots
help: ## list the main targets
	@$(call list,)

help-all: help ## also list each benchmark, soak test and linter
	@printf '\nParts of make benchmarks:\n' && $(call list,bench)
	@printf '\nParts of make soaks:\n' && $(call list,soak)
	@printf '\nOthers:\n' && $(call list,other)

benchmarks: ## all benchmarks in turn, also after a failure (hours; needs root and 8 GB of memory)
	$(MAKE) -j1 -k $(call targets,bench)

soaks: ## all long tests in turn, also after a failure (hours; needs root and 4 GB of memory)
	$(MAKE) -j1 -k fuzz sim process-workloads $(call targets,soak)

screenshots: ## take the manual's screenshots (needs Chromium)
	CI=true $(GO) test ./manage/internal/e2e ./examples/shop -count 1 -run 'TestScreenshot|TestRatesAndErrors|TestABadRelease' -manual $(CURDIR)/docs/operations

acceptance: ## install DadBot, run it behind PgBouncer, and upgrade from the releases
	.ci/run stored-data released-docs 'upgrade*'

.PHONY: second-reading
second-reading: ## run the tests in DIR on the latest release and on this tree, and list those whose verdicts differ
	.ci/second-reading '$(DIR)'

.PHONY: figures bench-figures
figures: export JAVA_HOME := $(or $(JDK25),$(firstword $(wildcard /usr/lib/jvm/*-25-*)),$(JAVA_HOME))
figures: ## generate the manual's figures; MEASURE=all or MEASURE='SECTION...' measures them first, and TRIAL=1 only tries that
	$(GO) run ./bench/figures -measure '$(MEASURE)' $(if $(TRIAL),-trial)

bench-figures: #bench# measure the manual's headline figures, and rewrite its pages (Linux, Maven, JDK 25, about 90 minutes)
	$(MAKE) figures MEASURE=all

bench: #bench# benchmark beside plain Go and Pekko (needs Maven); writes bin/bench.json
	@rm -f bin/peers/protoactor && mkdir -p bin/peers
	@GOWORK=off $(GO) -C bench/peers/protoactor build -mod=mod -o $(CURDIR)/bin/peers/ . || \
		echo 'Proto.Actor does not build, and is left out'
	$(GO) run ./bench -extra bin/peers -pekko -rounds 3 -json bin/bench.json

bench-quick: #other# one round without Pekko; writes nothing
	$(GO) run ./bench -rounds 1

bench-compare: bin/benchstat ## compare the hot paths with a baseline; SAVE=1 saves the baseline
	@[ -n "$(SAVE)" ] || [ -f $(BASE) ] || { echo "no base in $(BASE) yet: make bench-compare SAVE=1" >&2; exit 1; }
	$(GO) test -run '^$$' -bench . -benchmem -benchtime 0.3s -count 6 $(HOT) >bin/bench-new.txt
	@if [ -n "$(SAVE)" ]; then mv bin/bench-new.txt $(BASE); else bin/benchstat $(BASE) bin/bench-new.txt; fi

chaos: #soak# all network fault tests with real processes (needs root); writes bin/chaos.csv
	@mkdir -p bin
	test/chaos/run -run TestOneSideSurvives -parallel 5 -timeout 90m -whole -data ../../bin/chaos.csv

chaos-quick: ## six of the network fault tests, with two strategies (needs root)
	test/chaos/run -run 'TestOneSideSurvives|TestOutcomes' -parallel 6 -timeout 10m

.PHONY: bench-replica bench-replica-large soak-replica
bench-replica: #bench# replicated data with 100,000 keys on five nodes, and confirmed writes to a large value
	$(GO) test ./replica -run '^$$' -bench 'Scale/=100000$$' -benchtime 1x
	$(GO) test ./replica -run '^$$' -bench ConfirmedWrite -benchtime 1x

bench-replica-large: #bench# the same with 1,000,000 keys (needs 4 GB of memory)
	$(GO) test ./replica -run '^$$' -bench 'Scale/=1000000$$' -benchtime 1x

soak-replica: #soak# the seeded tests of replicated data and topics at full size
	$(GO) test ./crdt -run CRD -scale 1000
	$(GO) test ./replica/internal/replicator -seeds 1500
	$(GO) test ./topic -run CRD05 -races 100000

.PHONY: chaos-quic bench-transports bench-cassandra cassandra-replicas
bench-cassandra: #bench# durable commands on Cassandra beside plain conditional batches
	.ci/provision
	$(GO) test -tags acceptance -v -run '^$$' -bench 'Append|BusyRecipient|SlowRequests' -benchtime 1x ./store/cassandra

.PHONY: bench-cassandra-append bench-cassandra-nodes bench-cassandra-operations cassandra-large cassandra-scaling
bench-cassandra-nodes: #other# Cassandra's CPU time for an event from eight nodes, with and without shared feeds; part of bench-figures
	.ci/provision
	$(GO) build -o bin/append/ ./test/compat/testdata/feeds
	$(GO) test -tags acceptance -v -timeout 1h -run '^$$' -bench EightNodes -benchtime 1x ./store/cassandra/internal/costs -programs $(CURDIR)/bin/append

bench-cassandra-append: #other# Cassandra's CPU time for an event, beside Pekko; part of bench-figures
	.ci/provision
	$(GO) build -o bin/append/ ./test/compat/testdata/feeds
	cp store/cassandra/internal/costs/testdata/* bin/append
	cd bin/append && mvn -q -B dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=lib && javac -proc:none -cp 'lib/*' Peer.java
	$(GO) test -tags acceptance -v -timeout 1h -run '^$$' -bench Events -benchtime 1x ./store/cassandra/internal/costs -programs $(CURDIR)/bin/append

bench-cassandra-operations: #other# transactions and server CPU of each operation, beside PostgreSQL; part of bench-figures
	.ci/provision
	$(GO) test -tags acceptance -v -run '^$$' -bench Costs -benchtime 1x ./store/cassandra/internal/costs

cassandra-large: #soak# the tests of the features on Cassandra at full size, and reads after many deletions (Linux)
	.ci/provision
	$(GO) test -tags acceptance -v -count 1 -timeout 60m -run TestCassandra/Features -bench AfterDeletions -benchtime 1x ./store/cassandra -large

cassandra-replicas: #soak# freeze, partition and kill three Cassandra replicas under load (Linux, 4 GB of memory)
	.ci/provision
	$(GO) test -tags acceptance -v -count 1 -p 1 -timeout 30m -run TestReplicas ./store/cassandra ./examples/settlement ./examples/shop -replicas

.PHONY: cassandra-ageing cassandra-paxos-v1
cassandra-ageing: #bench# time operations before and after 500,000 messages and 20,000 runs, with repairs (Linux, 8 GB of memory)
	.ci/provision
	$(GO) test -tags acceptance -v -timeout 2h -run '^$$' -bench Ageing -benchtime 1x ./store/cassandra

cassandra-paxos-v1: #soak# all tests of the Cassandra store with the server's default Paxos
	.ci/provision
	TROUPE_TEST_PAXOS=v1 $(GO) test -tags acceptance -count 1 -parallel 10 -timeout 30m -run '^TestCassandra' ./store/cassandra

.PHONY: cassandra-upgrade
cassandra-upgrade: #soak# the stored data of each release on Cassandra, an upgrade and a rollback
	.ci/run $@

cassandra-scaling: #soak# count transactions with one and six nodes on three Cassandra servers (Linux, 4 GB of memory)
	.ci/provision
	$(GO) test -tags acceptance -v -count 1 -timeout 15m -run TestScaling ./store/cassandra/internal/costs -replicas

chaos-quic: #soak# chaos-quick over QUIC
	test/chaos/run -run TestOneSideSurvives -parallel 6 -timeout 10m -quic

bench-transports: #bench# ask latency over TCP and QUIC, with and without packet loss (needs root)
	test/chaos/run -run '^$$' -bench Transports -benchtime 1x

chaos-loss: #soak# check that 5 % packet loss downs no node, for DURATION (10m)
	test/chaos/run -run TestNobodyIsDownedByLoss -timeout 60m -lasting $(DURATION)

chaos-slow: #soak# check that a node with 10 % of a core is not downed, for DURATION (10m)
	test/chaos/run -run TestNobodyIsDownedBySlowness -timeout 60m -lasting $(DURATION)

cover: ## test coverage by function, and the total
	@mkdir -p bin
	$(GO) test -coverprofile bin/cover.out $(PACKAGES)
	$(GO) tool cover -func bin/cover.out

field: #soak# the sharding regression tests at full size
	$(GO) test ./shard -run 'TestSHD(07|08|14|17)' -full -timeout 30m -v

fmt: $(LINT) ## format all modules with gofumpt, and sort imports
	@for module in $(MODULES); do (cd $$module && $(CURDIR)/$(LINT) fmt ./...) || exit; done

fuzz: ## fuzz all decoders for FUZZ (1800) seconds in total
	.ci/fuzz $(FUZZ)

integration: ## install missing servers (apt-get); run the tests with PostgreSQL, Chromium and Kubernetes, and those that kill processes
	.ci/run tests servers 'faults-*' kubernetes

.PHONY: release-check
release-check: ## what a release must pass besides .ci/run; JOBS='NAME...' runs some of its jobs
	set -f; .ci/run -release $(JOBS)

.PHONY: bench-speed bench-steady
bench-speed: #bench# durable commands and messages beside Pekko, River and release 0.13.0 (Linux, 10 minutes)
	$(GO) run ./bench/speed

.PHONY: bench-overload
bench-overload: #bench# successful calls and their p99 at up to five times the database's capacity, beside net/http and pgx; then with starts of runs (10 minutes)
	$(GO) run ./bench/overload
	$(GO) run ./bench/overload -mixed 1m
	$(GO) run ./bench/overload -disk -nodes 3

.PHONY: bench-service
bench-service: NODES = 1,3,10,30,60
bench-service: SERVICE = $(GO) test ./bench/service -v -timeout 60m -data $(CURDIR)/docs/benchmarks/scale.json
bench-service: #bench# commands and a deployment on 1 to 60 nodes in virtual time; writes docs/benchmarks/scale.json and its chart (5 minutes)
	TROUPE_TESTS=postgres $(SERVICE) -run 'Measure(Commands|Deployment)' -nodes $(NODES) -omit steady,cold
	$(SERVICE) -run Chart

bench-steady: DURATION = 20m
bench-steady: #bench# rates and table sizes each minute under keyed load with expiring results, for DURATION (20m)
	$(GO) run ./bench/speed -steady $(DURATION)

bench-tasks: #bench# tasks, views, watches, listing, indexes, transactions, limits and streams on PostgreSQL (Linux, 12 minutes)
	$(GO) run ./bench/speed -with ./bench/tasks

.PHONY: bench-orders bench-market
bench-orders: #bench# an order-entry workload as transactions and as hand-written SQL; DELAY=1ms adds latency (Linux, 3 minutes)
bench-market: #bench# the same for a marketplace
bench-orders bench-market:
	$(GO) run ./bench/speed -with ./bench/$(@:bench-%=%) \
		-settings 'shared_preload_libraries=pg_stat_statements shared_buffers=512MB max_wal_size=4GB checkpoint_timeout=1h max_connections=200' \
		-- -delay $(or $(DELAY),0)

.PHONY: bench-compile
bench-compile: #bench# archive size and compiler CPU of an application's package, beside release 0.11.0
	$(GO) run ./test/compilecost

.PHONY: bench-workflows
bench-workflows: #bench# workflows on PostgreSQL beside DBOS Transact, and their recovery (Linux, 7 minutes)
	$(GO) run ./bench/speed -with ./bench/workflows

.PHONY: bench-copy
bench-copy: #bench# troupe copy from PostgreSQL to Cassandra, with one million events and with ten million (Linux, about an hour)
	.ci/provision
	$(GO) test -tags acceptance -timeout 2h -run '^$$' -bench CassandraCopy -benchtime 1x ./cmd/troupe

.PHONY: bench-reshard
bench-reshard: #bench# troupe reshard with a thousand entities and with a million; on Cassandra, with 30,000
	.ci/provision
	$(GO) test -run '^$$' -bench Reshard -benchtime 1x ./cmd/troupe
	$(GO) test -tags acceptance -run '^$$' -bench CassandraReshard -benchtime 1x ./cmd/troupe -reshard.large 30000

projection-soak: #soak# project a million events while other transactions stay open
	$(GO) test ./projection/internal/e2e -run TestPER09 -events 1000000 -count 1 -v

kills: #bench# kill a busy DadBot node KILLS (10) times, and report the recovery times
	$(GO) test ./examples/dadbot -run TestCrashIsRecoveredFrom -kills $(KILLS) -timeout 30m -v | grep -v '^=== '

.PHONY: typecheck
typecheck: #other# check the types of the pages' JavaScript (needs npm)
	npx --yes --package typescript@$(TSC_VERSION) tsc --project manage/ui

lint: lint-new staticcheck typecheck vet vet-examples ## all linters over all modules

# The targets vet and staticcheck run the linters that are disabled here, on all lines.
.PHONY: lint-new
lint-new: $(LINT) bin/staticcheck #other# golangci-lint and the check of conditions, on the lines added since the last release
	bin/conditions $(SINCE)
	packages=$$(.ci/changed $(SINCE) $(TAGS)) && \
		{ [ -z "$$packages" ] || $(LINT) run --disable govet,staticcheck,unused --new-from-rev $(SINCE) $$packages; }
	cd cmd/troupevet && GOWORK=off $(abspath $(LINT)) run --allow-serial-runners --disable staticcheck,unused .

.PHONY: openapi
openapi: #other# check the shop's OpenAPI document with a validator and schemathesis (needs Python)
	test/clients/openapi

.PHONY: clients
clients: ## generate TypeScript, Python and Go clients, check their types and call a service (needs npm and Python)
	test/clients/generate

race: ## the tests of concurrent code with the race detector
	.ci/race ./... ./test/linear/... ./test/chaos/...

.PHONY: long race-long race-servers swarm lifetime
race-servers: #soak# the race detector, also on the tests with PostgreSQL and Chromium
	.ci/provision
	CI=true TROUPE_TESTS=postgres,browser .ci/race ./app/... ./cmd/... ./examples/... ./gateway/... ./manage/... ./outbox/... \
		./projection/... ./sqlstep/... ./store/... ./test/linear ./test/relay ./workflow/internal/e2e

race-long: #soak# the race detector at the long sizes, with the large overloads
	TROUPE_TESTS=long .ci/race ./...

long: #soak# the tests with all their seeds and data
	TROUPE_TESTS=long $(GO) test -timeout 30m ./...

swarm lifetime: SEEDS = 500
swarm lifetime: FIRST = 0
swarm lifetime: REPLAY = -seed $(FIRST) -seeds $(SEEDS)
swarm: #soak# all features together under random faults, over SEEDS (500) seeds from FIRST (0)
	$(GO) run ./test/replay $(REPLAY) ./test/swarm -test.run TestSwarm

lifetime: #soak# deployments, long pauses and repairs under random faults, over SEEDS (500) seeds from FIRST (0)
	$(GO) run ./test/replay $(REPLAY) ./test/swarm -test.run TestLifetime

# The cover tool reads no overlay, so the sizes of the covered packages do not shrink.
.PHONY: swarm-cover
swarm-cover: SEEDS = 200
swarm-cover: COVERED = $(addprefix github.com/troupe-go/troupe/,shard internal/entities/engine internal/entities/inbox internal/entities/inbox/inboxstate internal/entities/txn)
swarm-cover: #other# list in bin/swarm-unreached.txt the code of sharding and commits that SEEDS (200) seeds never run
	rm -rf bin/swarm-cover && mkdir -p bin/swarm-cover
	GOFLAGS="$$GOFLAGS -coverpkg=$$(echo $(COVERED) | tr ' ' ,)" \
		$(GO) run -cover=false ./test/replay -seeds $(SEEDS) ./test/swarm -test.run 'TestSwarm|TestLifetime' -test.gocoverdir $(CURDIR)/bin/swarm-cover
	$(GO) tool covdata percent -i bin/swarm-cover
	$(GO) tool covdata textfmt -i bin/swarm-cover -o bin/swarm-cover/profile
	awk '$$3 == "0" { print $$1 }' bin/swarm-cover/profile >bin/swarm-unreached.txt

.PHONY: process-workloads
process-workloads: SEEDS = 12
process-workloads: ## SEEDS (12) random workloads on real processes, through crashes, an upgrade and a rollback (needs PostgreSQL)
	rm -rf bin/workload
	.ci/build-release $$(.ci/released | sed -n 1p) bin/workload/released workload
	$(GO) build -o bin/workload/current/ ./test/compat/testdata/workload
	CI=true WORKLOAD_PROGRAMS=$(CURDIR)/bin/workload \
		$(GO) test -tags acceptance -v -count 1 -parallel 3 -timeout 0 -run '^TestWorkload' ./examples/internal/faulttest -seeds $(SEEDS)

mutants: #soak# inject bugs into the library; the simulations must find each
	$(GO) test ./test/linear -run TestBugsInTheSource -mutants -v -timeout 60m
	$(GO) test ./internal/testing/sim -run TestStormsFindPlants -mutants -v -timeout 60m
	$(GO) test ./shard/internal/shardsim -run TestMutants -mutants -v -timeout 60m
	$(GO) test ./test/swarm -run TestMutants -mutants -v -timeout 3h

moves: #bench# rolling restarts, kills and scale-outs under load (15 minutes); writes bin/moves.csv
	@mkdir -p bin
	$(GO) test ./examples/dadbot -run TestMoves -moves -data ../../bin/moves.csv -timeout 90m -v | grep -v '^=== '

run: ## run the DadBot demo: three nodes, a move and a crash
	$(GO) run ./examples/dadbot

sbr-graphs: #soak# check each split brain strategy on all link failures among five nodes
	$(GO) test ./internal/cluster/downing -run TestAtMostOneSideSurvives -nodes 5 -timeout 60m -v

scale: #bench# simulate clusters of up to 1,000 nodes; writes bin/scale.csv
	@mkdir -p bin
	$(GO) test ./internal/testing/sim -run TestScale -timeout 120m -scale $(CURDIR)/bin/scale.json
	$(GO) run ./bench/scale -from bin/scale.json

# Each schedule runs four random fault tests.
schedules: SEEDS = 100
schedules: #soak# fault tests of whole nodes under SEEDS (100) reproducible goroutine schedules
	$(GO) run ./test/replay -seeds $(SEEDS) ./test/stormtest -test.run TestStormOfWholeNodes -seeds 4

sim: ## the seeded simulations over SEEDS (1600) seeds
	$(GO) test ./internal/testing/sim ./shard/internal/shardsim -timeout 60m -seeds $(SEEDS) \
		-run '^Test(Storm|StormOfSplits|StormOfPromotions|StormWhileForming|EveryReachabilityGraph|ToleratedFaultsDownNobody|Seeds|Deployments)$$'

staticcheck: bin/staticcheck #other# staticcheck over all modules
	bin/staticcheck -tags $(TAGS) $(PACKAGES)
	cd cmd/troupevet && GOWORK=off $(CURDIR)/bin/staticcheck .

test: ## the tests of the root module, with the costly ones; needs only Go
	$(GO) test -timeout 30m ./...

tools: bin/benchstat bin/staticcheck $(LINT) #other# build the tools into bin

vet: #other# go vet over all modules
	$(GO) vet -tags $(TAGS) $(PACKAGES)

vet-cross: bin/staticcheck #other# go vet of the root module for macOS and Windows
	GOOS=darwin GOARCH=arm64 bin/sourcevet ./...
	GOOS=windows GOARCH=amd64 bin/sourcevet ./...

# The code of the guides is in these files. Other tests make mistakes on purpose. Status 3 means findings.
.PHONY: vet-examples
vet-examples: bin/troupevet #other# troupevet over the examples and the code of the guides
	guides=$$(git grep -lE 'workflow\.Ctx|entity\.Ctx|Apply' -- '*example*_test.go' | xargs dirname | sort -u | sed 's|^|./|'); \
		bin/troupevet ./examples/... $$guides 2>bin/troupevet.txt || [ $$? = 3 ] || { cat bin/troupevet.txt; exit 1; }
	! grep -E '^[^ ]*/(examples/|example[a-z_]*_test\.go:)' bin/troupevet.txt

vet-source: bin/staticcheck #other# the checks of vet on source code, which is faster with an empty build cache
	GOFLAGS="$$GOFLAGS -tags=$(TAGS)" bin/sourcevet $(PACKAGES)

.PHONY: workflows
workflows: #soak# generated workflows against their reference model, over SEEDS (1600) seeds
	$(GO) test ./workflow -timeout 60m -run TestAgainstModel -seeds $(SEEDS)

workloads: SEEDS = 10000
workloads: #soak# random applications under faults, over SEEDS (10000) seeds
	$(GO) test ./test/loadtest -timeout 60m -run TestRandomWorkload -seeds $(SEEDS)

# test/tools is a separate module, so that the library's users do not depend on these tools.
bin/staticcheck: test/tools/go.mod $(wildcard test/tools/*/*.go)
	GOWORK=off GOBIN=$(CURDIR)/bin $(GO) -C test/tools install ./... mvdan.cc/gofumpt
	cd test/tools && GOWORK=off $(CURDIR)/bin/sourcevet ./... && GOWORK=off $(GO) test ./...
	GOWORK=off GOBIN=$(CURDIR)/bin $(GO) -C test/tools install honnef.co/go/tools/cmd/staticcheck
	@touch $@

# The test cache does not notice changes in testdata/vet, which is outside this module.
bin/troupevet: $(wildcard cmd/troupevet/* testdata/vet/*/*.go)
	cd cmd/troupevet && export GOWORK=off && $(GO) mod tidy -diff && $(GO) test -count 1 .
	GOWORK=off GOBIN=$(CURDIR)/bin $(GO) -C cmd/troupevet install .

bin/benchstat: test/tools/go.mod
	GOWORK=off GOBIN=$(CURDIR)/bin $(GO) -C test/tools install golang.org/x/perf/cmd/benchstat
	@touch $@

# Not in test/tools/go.mod: its several hundred dependencies would constrain the other tools' versions.
# Building it takes some minutes, so conda-forge's binary comes first.
$(LINT):
	@mkdir -p bin
	if command -v micromamba >/dev/null; then \
		micromamba create -q -y -p $(CURDIR)/bin/conda --override-channels -c conda-forge golangci-lint=$(LINT_VERSION) && \
		cp bin/conda/bin/golangci-lint $@ && rm -rf bin/conda; \
	else \
		GOBIN=$(CURDIR)/bin $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(LINT_VERSION) && \
		mv bin/golangci-lint $@; \
	fi
