package arch

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A rule is the place of one package in the house.
type rule struct {
	at   string // the folder; empty for the root package
	pure bool   // see pure_test.go
	may  string // the packages of this module that it may import, all of them above it
	libs string // the modules that it may import in addition to libraries
}

// rules list the packages of the root module, except the examples. A package imports only
// packages above it.
var rules = []rule{
	{at: "internal/member", pure: true},
	{at: "internal/phi", pure: true, may: "internal/member"},
	{at: "internal/gossip", pure: true, may: "internal/member internal/phi"},
	{at: "sbr", pure: true, may: "internal/member"},
	{at: "placement", pure: true, may: "internal/member"},
	{at: "internal/membership", pure: true, may: "internal/member internal/phi internal/gossip sbr"},

	{at: "internal/failover", pure: true, may: "internal/member"},
	{at: "internal/margin", pure: true, may: "internal/member"},

	{at: "internal/layout"},
	{at: "internal/storeuse"},
	{at: "internal/ringleases", may: "internal/member"},
	{at: "internal/printable"},
	{at: "internal/batch"},
	{at: "internal/errtree"},
	{at: "internal/extension"},
	{at: "internal/textfile"},
	{at: "internal/accept"},
	{at: "actor", may: "internal/extension internal/layout internal/printable"},
	{at: "intercept", may: "actor"},
	{at: "internal/pace"},
	{at: "internal/observe", may: "intercept internal/member internal/pace internal/printable"},
	{at: "actor/actortest", may: "actor"},
	{at: "internal/structure"},
	{at: "internal/codecwait", may: "actor"},
	{at: "wire", may: "internal/codecwait actor internal/structure", libs: "github.com/x448/float16"},
	{at: "internal/erased", may: "internal/structure wire"},
	{at: "wire/protobuf", may: "actor wire", libs: "google.golang.org/protobuf"},
	{at: "wire/wiretest", may: "wire"},
	{at: "discover", may: "internal/member"},
	{at: "internal/seldom"},
	{at: "store/dsn"},
	{at: "internal/wake"},
	{at: "internal/drops", may: "internal/seldom"},
	{at: "transport/internal/native", may: "actor internal/member"},
	{at: "transport", may: "actor internal/textfile internal/member internal/seldom internal/wake transport/internal/native"},
	{at: "transport/quic", may: "internal/member transport transport/internal/native", libs: "github.com/quic-go/quic-go"},
	{at: "transport/certtest"},
	{at: "transport/transporttest", may: "internal/member actor transport"},
	{at: "internal/grid", pure: true},
	{at: "internal/lease", pure: true, may: "internal/grid"},
	{at: "store", may: "internal/lease actor"},
	{at: "store/internal/puts", may: "internal/batch store"},
	{at: "store/internal/ringcalls", may: "store"},
	{at: "internal/storecopy"},
	{at: "internal/drivers", may: "discover internal/storecopy store"},
	{at: "store/storetest", may: "store"},
	{at: "store/sqlite", may: "internal/batch internal/storecopy internal/drivers store store/internal/puts store/internal/ringcalls", libs: "github.com/ncruces/go-sqlite3 golang.org/x/sys"},
	{at: "internal/outage", may: "internal/member internal/observe internal/printable store"},
	{at: "store/postgres", may: "internal/storecopy internal/batch internal/drivers store/dsn store store/internal/puts store/internal/ringcalls", libs: "github.com/jackc/pgx/v5 github.com/pressly/goose/v3"},
	{at: "store/postgres/postgrestest", may: "store store/postgres", libs: "github.com/jackc/pgx/v5"},
	{at: "store/cassandra", may: "internal/batch internal/drivers placement store/dsn internal/wake store", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "k8s", may: "internal/textfile internal/drivers discover internal/wake store"},
	{at: "internal/release", may: "internal/member transport"},
	{at: "internal/node", may: "internal/drops internal/gossip internal/member transport"},
	{at: "internal/node/pause", may: "internal/member internal/membership internal/node transport"},
	{at: "internal/node/mux", may: "actor internal/member internal/node internal/node/pause internal/wake transport"},
	{at: "internal/node/remote", may: "actor internal/member internal/node internal/node/mux internal/wake transport wire"},
	{at: "internal/node/bootstrap", may: "discover internal/wake internal/gossip internal/member internal/node store transport"},
	{at: "internal/node/admission", may: "internal/storeuse internal/drops internal/gossip internal/member internal/node internal/node/bootstrap internal/node/mux internal/release internal/wake store transport"},
	{at: "internal/node/probe", may: "internal/gossip internal/member internal/node internal/wake transport"},
	{at: "internal/node/sbrlease", may: "internal/gossip internal/member internal/membership internal/node internal/wake sbr store"},
	{at: "internal/node/evict", may: "internal/failover internal/gossip internal/member internal/node internal/node/mux internal/wake store transport"},
	{at: "internal/node/shutdown", may: "internal/member"},
	{at: "", may: "internal/storeuse internal/release internal/outage intercept internal/observe actor discover internal/gossip internal/member internal/membership internal/node internal/node/admission internal/node/bootstrap internal/node/evict internal/node/mux internal/node/pause internal/node/probe internal/node/remote internal/node/sbrlease internal/node/shutdown internal/seldom internal/wake placement sbr store transport wire"},

	{at: "troupetest", may: "transport ."},

	{at: "internal/lattice", pure: true, may: "internal/member"},
	{at: "crdt", may: "internal/lattice internal/member wire"},
	{at: "crdt/crdttest", may: "crdt internal/member"},
	{at: "replica/internal/replicator", pure: true, may: "internal/lattice internal/member"},
	{at: "replica", may: ". actor crdt internal/drops internal/lattice internal/wake replica/internal/replicator store transport"},
	{at: "topic/internal/interest", pure: true, may: "internal/member"},
	{at: "topic", may: ". actor internal/drops internal/lattice internal/wake topic/internal/interest transport wire"},

	{at: "singleton/internal/owner", pure: true, may: "internal/member internal/margin"},
	{at: "singleton", may: ". actor internal/drops internal/layout internal/node/remote internal/wake singleton/internal/owner store transport wire"},

	{at: "shard/internal/protocol", pure: true, may: "internal/member placement"},
	{at: "shard/internal/coordinator", pure: true, may: "internal/member internal/margin placement shard/internal/protocol"},
	{at: "shard/internal/region", pure: true, may: "internal/member placement shard/internal/protocol"},
	{at: "shard/internal/ring", pure: true, may: "internal/grid internal/member placement shard/internal/protocol"},
	{at: "shard/internal/evict", pure: true},
	{at: "internal/window", pure: true, may: "internal/member"},
	{at: "shard/internal/entity", pure: true},
	{at: "shard/internal/budget"},
	{at: "shard/internal/envelope", may: ". actor internal/member shard/internal/protocol"},
	{at: "internal/shardlayout", may: "actor store"},
	{at: "internal/reshard", may: "internal/shardlayout placement store"},
	{at: "shard/internal/shardid", may: "internal/shardlayout actor placement"},
	{at: "shard/internal/limit", may: "shard/internal/evict"},
	{at: "shard/internal/fence", may: "internal/member internal/wake internal/shardlayout placement shard/internal/shardid store"},
	{at: "shard/internal/remember", may: "internal/shardlayout internal/drops shard/internal/entity shard/internal/fence shard/internal/shardid store"},
	{at: "shard/internal/replicated", may: ". crdt replica shard/internal/coordinator store"},
	{at: "shard/internal/authority", may: "internal/ringleases internal/shardlayout . actor internal/drops internal/member internal/node/bootstrap shard/internal/coordinator shard/internal/protocol shard/internal/replicated shard/internal/ring store"},
	{at: "shard/internal/control", may: ". actor internal/observe internal/drops internal/wake shard/internal/authority shard/internal/coordinator shard/internal/envelope shard/internal/protocol shard/internal/region transport"},
	{at: "shard/internal/transfer", may: ". shard/internal/control shard/internal/envelope transport"},
	{at: "shard", may: "internal/storeuse internal/extension internal/ringleases internal/shardlayout intercept internal/printable internal/observe . actor internal/drops internal/layout internal/member internal/node/remote placement shard/internal/authority shard/internal/budget shard/internal/control shard/internal/coordinator shard/internal/entity shard/internal/envelope shard/internal/fence shard/internal/limit shard/internal/protocol shard/internal/region shard/internal/remember shard/internal/replicated shard/internal/ring shard/internal/shardid shard/internal/transfer internal/window store transport wire"},
	{at: "internal/schedule", may: "actor"},
	{at: "internal/inbox", may: "internal/outage internal/storeuse internal/ringleases internal/codecwait internal/pace internal/printable intercept internal/observe . actor internal/batch internal/drops internal/schedule store transport wire"},
	{at: "deliver", may: "internal/outage internal/observe . actor internal/inbox internal/schedule shard store wire"},
	{at: "deliver/cron", may: "actor deliver internal/schedule", libs: "github.com/netresearch/go-cron"},
	{at: "internal/statecheck", may: "internal/codecwait internal/erased"},
	{at: "internal/strictjson"},
	{at: "internal/console"},
	{at: "internal/limit", pure: true},
	{at: "internal/work", may: "internal/inbox internal/codecwait internal/limit . internal/extension intercept internal/observe internal/pace internal/printable shard store"},
	{at: "internal/seal", may: "internal/codecwait internal/structure internal/erased wire"},
	{at: "internal/stream", may: "internal/codecwait actor internal/erased internal/statecheck internal/work wire"},
	{at: "internal/engine", may: "internal/storeuse internal/errtree internal/member internal/printable internal/codecwait internal/seal internal/extension internal/erased internal/pace internal/statecheck internal/structure internal/observe actor internal/inbox internal/batch internal/drops shard store wire"},
	{at: "persist", may: "actor internal/engine internal/erased internal/observe internal/structure shard store wire"},
	{at: "internal/viewcache", may: "internal/observe"},
	{at: "internal/live", may: "actor internal/member internal/observe internal/printable shard store"},
	{at: "internal/index", may: ". actor internal/batch internal/erased internal/inbox internal/margin internal/observe internal/printable internal/statecheck internal/engine shard store"},
	{at: "internal/txn/locks", pure: true},
	{at: "internal/txn", may: ". internal/codecwait internal/batch internal/drops internal/index internal/observe internal/printable internal/txn/locks internal/engine internal/inbox shard store transport wire", libs: "github.com/fxamacker/cbor/v2"},
	{at: "entity", may: "internal/viewcache internal/txn internal/index internal/live internal/shardlayout internal/codecwait internal/release internal/limit internal/seal internal/stream internal/errtree internal/extension internal/engine internal/erased internal/console internal/pace intercept internal/statecheck internal/work transport internal/inbox internal/printable internal/structure internal/observe . actor deliver internal/drops persist shard store wire"},
	{at: "internal/runhook", may: "entity internal/extension internal/erased internal/work"},
	{at: "workflow", may: "internal/schedule internal/shardlayout internal/codecwait internal/release internal/seal internal/stream . internal/runhook internal/errtree internal/inbox internal/extension internal/engine deliver entity internal/erased intercept internal/console internal/drops internal/observe internal/pace internal/printable internal/statecheck internal/structure internal/work persist store transport wire"},
	{at: "internal/appsql", may: ". entity internal/drops internal/observe internal/pace internal/printable internal/work"},
	{at: "sqlstep/internal/steps", may: "internal/codecwait . entity internal/appsql internal/erased internal/observe internal/printable internal/runhook internal/stream internal/work persist workflow"},
	{at: "sqlstep", may: "entity internal/work sqlstep/internal/steps workflow"},
	{at: "sqlstep/pgxstep", may: "entity sqlstep/internal/steps workflow", libs: "github.com/jackc/pgx/v5"},
	{at: "outbox", may: "internal/shardlayout . deliver entity internal/appsql internal/extension internal/engine internal/inbox internal/observe internal/printable internal/runhook internal/work persist store workflow"},
	{at: "outbox/pgxoutbox", may: "outbox", libs: "github.com/jackc/pgx/v5"},
	{at: "internal/upgraded"},
	{at: "gateway", may: "internal/index internal/live internal/upgraded internal/stream internal/extension internal/accept deliver entity internal/drops internal/printable internal/strictjson persist shard store transport wire workflow", libs: "github.com/coder/websocket go.opentelemetry.io/otel"},
	{at: "client"},
	{at: "entity/entitytest", may: "entity internal/structure"},
	{at: "deliver/flow", may: "internal/storeuse . actor internal/drops internal/window store transport wire"},
	{at: "projection", may: "internal/shardlayout internal/codecwait . actor internal/drops internal/inbox internal/observe persist shard store wire"},
	{at: "manage", may: "internal/limit internal/index internal/runhook internal/shardlayout internal/release internal/outage entity internal/console internal/inbox internal/strictjson internal/work workflow internal/printable internal/observe persist sbr store wire replica deliver projection internal/member internal/seldom actor . shard singleton"},
	{at: "internal/headroom"},
	{at: "internal/exporters", may: ". intercept"},
	{at: "manage/prometheus", may: ". internal/exporters deliver internal/observe internal/printable manage projection replica shard store topic workflow", libs: "github.com/prometheus/client_golang"},
	{at: "manage/otel", may: "intercept internal/errtree", libs: "go.opentelemetry.io/otel"},
	{at: "app", may: ". internal/observe internal/upgraded internal/accept internal/drops internal/textfile discover entity internal/drivers internal/exporters internal/headroom manage shard store store/dsn transport", libs: "github.com/agnivade/levenshtein github.com/caarlos0/env/v11"},
	{at: "app/otlp", may: "internal/exporters manage/otel", libs: "go.opentelemetry.io"},
	{at: "cmd/troupe", may: "internal/limit internal/inbox internal/console internal/index internal/storecopy internal/drivers internal/reshard store internal/release internal/textfile deliver entity store/dsn internal/printable manage store/cassandra store/postgres store/sqlite workflow", libs: "github.com/spf13/cobra"},

	// For tests only: nothing above imports them.
	{at: "internal/member/membertest", may: "internal/member"},
	{at: "internal/release/releasetest", may: ". internal/release"},
	{at: "internal/testing/vectortest"},
	{at: "internal/testing/compiletest"},
	{at: "internal/testing/seeded"},
	{at: "internal/testing/tier"},
	{at: "internal/testing/pgtest", may: "internal/testing/tier store/postgres/postgrestest"},
	{at: "internal/testing/indextest", may: ". entity store troupetest"},
	{at: "internal/testing/requestlog", may: "store"},
	{at: "internal/testing/servertest", may: "transport/certtest", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "internal/testing/sim", may: "internal/member internal/margin internal/phi internal/gossip internal/membership sbr"},
	{at: "shard/internal/shardsim", may: "internal/member placement " +
		"internal/lease store shard/internal/protocol shard/internal/coordinator shard/internal/region shard/internal/ring"},
	{at: "test/swarm"},
	{at: "test/ci", may: "internal/testing/tier"},
	{at: "test/stormtest", may: "internal/member transport"},
	{at: "test/nodetest"},
	{at: "test/loadtest"},
	{at: "test/compilecost", may: "internal/testing/compiletest"},
	{at: "test/clients", may: ". entity gateway store workflow", libs: "github.com/google/uuid"},
	{at: "test/arch"},
	{at: "test/compat"},
}

// libraries are the modules that any package may import.
var libraries = []string{"github.com/fxamacker/cbor/v2", "github.com/google/uuid"}

func ruleOf(at string) (rule, bool) {
	i := slices.IndexFunc(rules, func(r rule) bool { return r.at == at })
	if i < 0 {
		return rule{}, false
	}
	return rules[i], true
}

func TestImportsGoLeft(t *testing.T) {
	for _, s := range load(t, root(t), "") {
		if strings.HasPrefix(s.at, "examples/") {
			continue
		}
		r, ok := ruleOf(s.at)
		if !ok {
			t.Errorf("package %q has no place in the house: add it to the rules in test/arch", s.at)
			continue
		}
		for _, err := range badImports(r, s.imports()) {
			t.Error(err)
		}
	}
}

// badImports are those that the rule does not allow.
func badImports(r rule, imports []string) []error {
	var errs []error
	may := strings.Fields(r.may)
	for _, p := range imports {
		first, _, _ := strings.Cut(p, "/")
		switch own, inside := strings.CutPrefix(p+"/", module+"/"); {
		case inside:
			own = strings.TrimSuffix(own, "/")
			if own == "" {
				own = "."
			}
			if !slices.Contains(may, own) {
				errs = append(errs, fmt.Errorf("package %q imports %q: it may import %v", r.at, own, may))
			}
		case strings.Contains(first, ".") && !r.allowsLibrary(p):
			errs = append(errs, fmt.Errorf("package %q imports %s: add the module to the libs of its rule", r.at, p))
		}
	}
	return errs
}

// allowsLibrary reports whether the imported package is in a module that the rule allows.
func (r rule) allowsLibrary(imported string) bool {
	return slices.ContainsFunc(append(strings.Fields(r.libs), libraries...), func(lib string) bool {
		return strings.HasPrefix(imported+"/", lib+"/")
	})
}

func TestRulesAreInOrder(t *testing.T) {
	above := map[string]bool{}
	for _, r := range rules {
		for _, p := range strings.Fields(r.may) {
			if !above[p] {
				t.Errorf("package %q may import %q, which is not above it", r.at, p)
			}
			if up, _ := ruleOf(strings.TrimPrefix(p, ".")); r.pure && !up.pure {
				t.Errorf("pure package %q may import %q, which is not pure", r.at, p)
			}
		}
		if r.at == "" {
			above["."] = true
		}
		above[r.at] = true
	}
}

func TestExamplesAndNestedModulesUseThePublicPackages(t *testing.T) {
	for _, dir := range append(nested(t), "examples") {
		for _, s := range load(t, root(t), dir) {
			for _, p := range s.imports() {
				if strings.HasPrefix(p, module+"/internal/") {
					t.Errorf("package %q imports %s: a user could not", s.at, p)
				}
			}
		}
	}
}

// TestEveryModuleIsInTheWorkspace keeps `make lint`, which checks
// the modules of go.work, from passing over one. The tools pin their own dependencies.
func TestEveryModuleIsInTheWorkspace(t *testing.T) {
	top := root(t)
	found, err := filepath.Glob(filepath.Join(top, "*", "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	deeper, err := filepath.Glob(filepath.Join(top, "*", "*", "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	in := nested(t)
	for _, mod := range append(found, deeper...) {
		dir, err := filepath.Rel(top, filepath.Dir(mod))
		if err != nil {
			t.Fatal(err)
		}
		if dir = filepath.ToSlash(dir); dir != "test/tools" && !slices.Contains(in, dir) {
			t.Errorf("module ./%s is not in go.work", dir)
		}
	}
	for _, dir := range in {
		if _, err := os.Stat(filepath.Join(top, dir, "go.mod")); err != nil {
			t.Error(err)
		}
	}
}

func TestBadImportsAreFound(t *testing.T) {
	r := rule{at: "x", may: "actor ."}
	for imported, bad := range map[string]bool{
		"fmt":                     false,
		"math/rand/v2":            false,
		module:                    false,
		module + "/actor":         false,
		module + "/actor/deep":    true,
		module + "/shard":         true,
		"github.com/other/module": true,
		"google.golang.org/grpc":  true,
		libraries[0]:              false,
	} {
		if got := badImports(r, []string{imported}); (len(got) > 0) != bad {
			t.Errorf("badImports of %s = %v; want one: %t", imported, got, bad)
		}
	}
}
