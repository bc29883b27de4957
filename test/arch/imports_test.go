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

	pureCode bool // its own code is checked like that of a pure package, but it imports types from an impure one
}

// rules list the packages of the root module, except the examples. A package imports only
// packages above it.
var rules = []rule{
	{at: "internal/basics/sorting"},
	{at: "internal/basics/syncmap"},
	{at: "internal/basics/member", pure: true},
	{at: "internal/basics/appversion", pure: true},
	{at: "internal/basics/timing", pure: true},
	{at: "internal/basics/wake"},
	{at: "internal/basics/stack"},
	{at: "internal/basics/cause"},
	{at: "internal/basics/printable", pure: true},
	{at: "internal/basics/minheap", pure: true},
	{at: "internal/basics/problems", pure: true},
	{at: "internal/basics/fields", pure: true, may: "internal/basics/member"},
	{at: "internal/cluster/phi", pure: true, may: "internal/basics/member"},
	{at: "internal/cluster/verdict", pure: true, may: "internal/basics/timing internal/basics/member"},
	{at: "internal/cluster/gossip", pure: true, may: "internal/basics/problems internal/basics/printable internal/basics/timing internal/basics/member internal/cluster/phi internal/cluster/verdict"},
	{at: "internal/cluster/downing", pure: true, may: "internal/basics/problems internal/basics/printable internal/basics/timing internal/basics/member"},
	{at: "placement/internal/pekkoid", pure: true},
	{at: "placement", pure: true, may: "internal/basics/appversion internal/basics/member"},
	{at: "internal/cluster/membership", pure: true, may: "internal/basics/timing internal/basics/member internal/cluster/phi internal/cluster/gossip internal/cluster/verdict internal/cluster/downing"},

	{at: "internal/cluster/failover", pure: true, may: "internal/cluster/gossip internal/cluster/verdict internal/basics/timing internal/basics/member"},
	{at: "internal/cluster/margin", pure: true, may: "internal/basics/timing internal/basics/member"},

	{at: "internal/basics/layout"},
	{at: "internal/storage/storeuse"},
	{at: "internal/storage/markertime"},
	{at: "internal/storage/ringleases", may: "internal/basics/member"},
	{at: "internal/basics/callsite"},
	{at: "internal/basics/batch", may: "internal/basics/stack internal/basics/wake"},
	{at: "internal/basics/errtree"},
	{at: "internal/basics/extension"},
	{at: "sbr", may: "internal/basics/extension internal/cluster/downing"},
	{at: "internal/basics/overload", pure: true, may: "internal/basics/minheap"},
	{at: "internal/basics/headroom", may: "internal/basics/overload"},
	{at: "internal/basics/textfile"},
	{at: "internal/operations/accept"},
	{at: "internal/basics/seldom"},
	{at: "internal/basics/askstate"},
	{at: "internal/basics/proflabel"},
	{at: "internal/basics/scheduler", may: "internal/basics/proflabel"},
	{at: "internal/basics/cell", may: "internal/basics/askstate internal/basics/extension internal/basics/printable internal/basics/scheduler internal/basics/timing"},
	{at: "actor", may: "internal/basics/cause internal/basics/askstate internal/basics/cell internal/basics/scheduler internal/basics/seldom internal/basics/wake internal/basics/extension internal/basics/layout"},
	{at: "internal/basics/actorhook", may: "internal/basics/scheduler internal/basics/cell actor internal/basics/askstate internal/basics/extension"},
	{at: "intercept", may: "actor"},
	{at: "internal/basics/pace", may: "internal/basics/wake"},
	{at: "internal/basics/outcomes", may: "internal/basics/member internal/basics/printable"},
	{at: "internal/basics/observe", may: "intercept internal/basics/member internal/basics/pace internal/basics/printable"},
	{at: "actor/actortest", may: "internal/basics/wake actor"},
	{at: "internal/basics/structure", may: "internal/basics/fields"},
	{at: "internal/basics/codecwait", may: "internal/basics/timing internal/basics/wake actor"},
	{at: "internal/basics/shortform"},
	{at: "wire", may: "internal/basics/askstate internal/basics/shortform internal/basics/actorhook internal/basics/layout internal/basics/fields internal/basics/codecwait actor internal/basics/structure", libs: "github.com/x448/float16"},
	{at: "internal/basics/erased", may: "internal/basics/structure wire"},
	{at: "wire/protobuf", may: "actor wire", libs: "google.golang.org/protobuf"},
	{at: "wire/wiretest", may: "wire"},
	{at: "discover", may: "internal/basics/member"},
	{at: "store/dsn"},
	{at: "internal/basics/drops", may: "internal/basics/seldom"},
	{at: "internal/storage/lease", pure: true, may: "internal/basics/timing"},
	{at: "internal/storage/marker", pure: true},
	{at: "internal/storage/storebase", may: "actor"},
	{at: "store/driver", may: "internal/storage/marker internal/storage/storebase"},
	{at: "internal/storage/paging", may: "internal/storage/storebase store/driver"},
	{at: "internal/storage/renewer", may: "internal/basics/problems internal/basics/wake internal/storage/lease internal/storage/storebase store/driver actor"},
	{at: "store", may: "internal/basics/extension internal/storage/marker internal/storage/lease internal/storage/renewer internal/storage/storebase store/driver"},
	{at: "internal/storage/optional", may: "store"},
	{at: "internal/storage/relay", may: "internal/basics/timing internal/basics/member internal/basics/wake store", libs: "github.com/fxamacker/cbor/v2"},
	{at: "internal/cluster/peerlink", may: "internal/basics/scheduler actor internal/basics/member"},
	{at: "transport/internal/native", may: "actor internal/basics/member"},
	{at: "transport", may: "internal/basics/scheduler internal/cluster/peerlink internal/basics/problems internal/basics/fields internal/basics/printable internal/basics/timing internal/storage/relay store actor internal/basics/textfile internal/basics/member internal/basics/seldom internal/basics/wake transport/internal/native"},
	{at: "transport/quic", may: "internal/cluster/peerlink internal/basics/member transport transport/internal/native", libs: "github.com/quic-go/quic-go"},
	{at: "transport/certtest"},
	{at: "internal/testing/linktest", may: "internal/basics/member internal/cluster/peerlink transport"},
	{at: "transport/transporttest", may: "internal/testing/linktest internal/cluster/peerlink internal/basics/member actor transport"},
	{at: "store/internal/batchsize", may: "store"},
	{at: "store/internal/indexrows", may: "store"},
	{at: "store/internal/puts", may: "internal/basics/batch store"},
	{at: "store/internal/ringcalls", may: "internal/basics/wake store"},
	{at: "internal/storage/storecopy"},
	{at: "internal/storage/drivers", may: "discover internal/storage/storecopy store"},
	{at: "internal/storage/faulty", may: "internal/basics/wake store"},
	{at: "store/storetest", may: "internal/storage/renewer internal/storage/faulty store"},
	{at: "internal/storage/startup", may: "store"},
	{at: "store/sqlite", may: "internal/storage/marker internal/storage/lease internal/storage/startup internal/basics/batch internal/storage/storecopy internal/storage/drivers store store/internal/batchsize store/internal/indexrows store/internal/puts store/internal/ringcalls", libs: "github.com/ncruces/go-sqlite3 golang.org/x/sys"},
	{at: "internal/storage/outage", may: "internal/basics/member internal/basics/observe internal/basics/printable store"},
	{at: "internal/storage/pgtables", may: "internal/basics/wake internal/basics/member internal/basics/observe internal/storage/outage"},
	{at: "internal/storage/pgxconfirm", may: "internal/storage/drivers", libs: "github.com/jackc/pgx/v5"},
	{at: "store/postgres", may: "internal/basics/wake internal/storage/marker internal/storage/lease internal/storage/pgxconfirm internal/storage/storecopy internal/basics/batch internal/storage/drivers store/dsn store store/internal/batchsize store/internal/indexrows store/internal/puts store/internal/ringcalls internal/storage/pgtables internal/storage/startup", libs: "github.com/jackc/pgx/v5 github.com/pressly/goose/v3"},
	{at: "store/postgres/postgrestest", may: "store store/postgres", libs: "github.com/jackc/pgx/v5"},
	{at: "internal/storage/shardlayout", may: "actor placement store"},
	{at: "store/cassandra/internal/cql", may: "internal/basics/timing internal/basics/wake internal/storage/lease store", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "store/cassandra/internal/coordination", may: "internal/basics/timing store store/cassandra/internal/cql"},
	{at: "store/cassandra/internal/hint", may: "internal/storage/markertime internal/basics/batch store store/cassandra/internal/cql", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "store/cassandra", may: "internal/storage/markertime store/cassandra/internal/cql store/cassandra/internal/coordination store/cassandra/internal/hint internal/storage/shardlayout internal/storage/storecopy internal/storage/marker internal/basics/timing internal/storage/lease internal/basics/batch internal/storage/drivers placement store/dsn internal/basics/wake store internal/storage/startup", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "k8s", may: "internal/basics/member internal/basics/timing internal/basics/textfile internal/storage/drivers discover internal/basics/wake store"},
	{at: "internal/cluster/release", may: "internal/basics/member transport"},
	{at: "internal/cluster/node", may: "internal/basics/wake internal/basics/drops internal/cluster/gossip internal/basics/member transport"},
	{at: "internal/cluster/node/pause", may: "internal/cluster/peerlink internal/basics/wake internal/storage/relay internal/basics/member internal/cluster/node"},
	{at: "internal/cluster/channel", may: "internal/basics/member internal/basics/timing internal/basics/wake internal/cluster/peerlink transport"},
	{at: "internal/cluster/call", may: "actor internal/basics/actorhook internal/basics/askstate internal/basics/member internal/cluster/channel wire"},
	{at: "internal/cluster/node/mux", may: "internal/cluster/channel internal/cluster/peerlink internal/basics/fields actor internal/basics/member internal/cluster/node internal/cluster/node/pause internal/basics/wake transport"},
	{at: "internal/cluster/node/remote", may: "actor internal/basics/actorhook internal/basics/askstate internal/basics/fields internal/basics/member internal/basics/timing internal/basics/wake internal/cluster/call internal/cluster/channel internal/cluster/node internal/cluster/node/mux internal/cluster/peerlink transport wire"},
	{at: "internal/cluster/node/callonly", may: "internal/cluster/release internal/storage/relay internal/basics/member internal/basics/wake internal/cluster/gossip"},
	{at: "internal/cluster/node/bootstrap", may: "internal/cluster/peerlink internal/basics/sorting internal/storage/startup internal/storage/relay discover internal/basics/wake internal/cluster/gossip internal/basics/member internal/cluster/node store transport internal/cluster/node/callonly"},
	{at: "internal/cluster/node/admission", may: "internal/cluster/peerlink internal/cluster/release internal/storage/lease internal/storage/storeuse internal/basics/drops internal/cluster/gossip internal/basics/member internal/cluster/node internal/cluster/node/bootstrap internal/cluster/node/mux internal/basics/wake store"},
	{at: "internal/cluster/node/probe", may: "internal/cluster/peerlink internal/basics/member internal/cluster/node internal/basics/wake"},
	{at: "internal/cluster/node/sbrlease", may: "internal/cluster/verdict internal/cluster/gossip internal/basics/member internal/cluster/membership internal/cluster/node internal/basics/wake internal/cluster/downing store"},
	{at: "internal/cluster/node/evict", may: "internal/cluster/peerlink internal/cluster/verdict internal/cluster/failover internal/cluster/gossip internal/basics/member internal/cluster/node internal/cluster/node/mux internal/basics/wake store"},
	{at: "internal/cluster/node/shutdown", may: "internal/basics/member"},
	{at: "", may: "internal/basics/scheduler internal/cluster/call internal/cluster/channel internal/basics/actorhook internal/basics/askstate internal/cluster/peerlink internal/basics/appversion internal/cluster/downing internal/basics/extension internal/basics/problems internal/basics/timing internal/storage/relay internal/cluster/node/callonly internal/storage/startup internal/storage/storeuse internal/cluster/release internal/storage/outage intercept internal/basics/observe actor discover internal/cluster/gossip internal/basics/member internal/cluster/membership internal/cluster/node internal/cluster/node/admission internal/cluster/node/bootstrap internal/cluster/node/evict internal/cluster/node/mux internal/cluster/node/pause internal/cluster/node/probe internal/cluster/node/remote internal/cluster/node/sbrlease internal/cluster/node/shutdown internal/basics/seldom internal/basics/wake placement sbr store transport wire"},

	{at: "troupetest", may: "internal/basics/timing internal/basics/wake transport . intercept store internal/basics/extension internal/basics/observe internal/basics/printable internal/storage/faulty"},

	{at: "internal/cluster/lattice", pure: true, may: "internal/basics/fields internal/basics/member"},
	{at: "crdt", may: "internal/basics/fields internal/cluster/lattice internal/basics/member wire"},
	{at: "crdt/crdttest", may: "crdt internal/basics/member"},
	{at: "replica/internal/replicator", pure: true, may: "internal/basics/fields internal/cluster/lattice internal/basics/member"},
	{at: "replica", may: "internal/cluster/node/mux internal/basics/observe internal/basics/extension internal/cluster/peerlink internal/basics/timing internal/cluster/node/callonly . actor crdt internal/basics/drops internal/cluster/lattice internal/basics/wake replica/internal/replicator store"},
	{at: "topic/internal/interest", pure: true, may: "internal/basics/member"},
	{at: "topic", may: "internal/cluster/node/mux internal/basics/observe internal/basics/extension internal/cluster/peerlink internal/basics/timing internal/cluster/node/callonly . actor internal/basics/drops internal/cluster/lattice internal/basics/wake topic/internal/interest wire"},

	{at: "singleton/internal/owner", pure: true, may: "internal/basics/fields internal/basics/timing internal/basics/member internal/cluster/margin"},
	{at: "singleton", may: "internal/basics/askstate internal/basics/actorhook internal/cluster/node/mux internal/basics/extension internal/cluster/peerlink internal/basics/problems internal/basics/fields internal/basics/observe internal/basics/timing internal/cluster/node/callonly . actor internal/basics/drops internal/basics/layout internal/cluster/node/remote internal/basics/wake singleton/internal/owner store transport wire"},

	{at: "shard/internal/protocol", pure: true, may: "internal/basics/fields internal/basics/member placement"},
	{at: "shard/internal/versions", pure: true, may: "internal/basics/appversion internal/basics/member placement"},
	{at: "shard/internal/handoff", pure: true, may: "internal/basics/member shard/internal/protocol"},
	{at: "shard/internal/coordinator", pure: true, may: "shard/internal/handoff internal/basics/timing internal/basics/member internal/cluster/margin placement shard/internal/protocol shard/internal/versions"},
	{at: "shard/internal/region", pure: true, may: "internal/basics/timing internal/basics/member placement shard/internal/protocol"},
	{at: "shard/internal/ring", pure: true, may: "shard/internal/handoff internal/basics/fields internal/basics/timing internal/basics/member placement shard/internal/protocol shard/internal/versions"},
	{at: "shard/internal/evict", pure: true},
	{at: "internal/cluster/window", pure: true, may: "internal/basics/fields internal/basics/timing internal/basics/member"},
	{at: "shard/internal/entity", pure: true, may: "internal/basics/fields internal/basics/minheap internal/basics/timing"},
	{at: "shard/internal/budget"},
	{at: "shard/internal/envelope", may: "actor intercept internal/basics/fields internal/basics/member internal/cluster/call shard/internal/protocol"},
	{at: "internal/storage/jobs", may: "internal/basics/observe internal/basics/pace internal/basics/wake store"},
	{at: "internal/storage/reshard", may: "internal/storage/shardlayout placement store"},
	{at: "shard/internal/shardid", may: "internal/storage/shardlayout actor placement"},
	{at: "shard/internal/limit", may: "shard/internal/evict"},
	{at: "shard/internal/fence", may: "internal/basics/extension internal/basics/timing internal/basics/member internal/basics/wake internal/storage/shardlayout placement shard/internal/shardid store"},
	{at: "shard/internal/remember", may: "internal/basics/timing internal/storage/shardlayout internal/basics/drops shard/internal/entity shard/internal/fence shard/internal/shardid store"},
	{at: "shard/internal/replicated", may: ". crdt replica shard/internal/coordinator store"},
	{at: "shard/internal/authority", may: "internal/basics/actorhook internal/storage/renewer internal/storage/lease internal/cluster/node/shutdown internal/basics/wake internal/storage/ringleases internal/storage/shardlayout . actor internal/basics/drops internal/basics/member internal/cluster/node/bootstrap shard/internal/coordinator shard/internal/protocol shard/internal/replicated shard/internal/ring store"},
	{at: "shard/internal/message", may: "internal/basics/cell actor internal/basics/actorhook internal/basics/askstate internal/basics/drops internal/basics/extension internal/basics/member internal/basics/observe internal/basics/printable internal/basics/timing internal/cluster/node/remote shard/internal/budget shard/internal/envelope wire"},
	{at: "shard/internal/control", may: ". internal/basics/drops internal/basics/member internal/basics/observe internal/basics/timing internal/basics/wake internal/cluster/peerlink shard/internal/authority shard/internal/coordinator shard/internal/message shard/internal/protocol shard/internal/region"},
	{at: "shard/internal/crowding"},
	{at: "shard/internal/inbound", may: "actor internal/basics/actorhook internal/basics/fields internal/basics/askstate internal/basics/member internal/basics/observe internal/cluster/call internal/cluster/channel shard/internal/envelope shard/internal/message wire"},
	{at: "shard/internal/outbound", may: "internal/basics/extension actor internal/basics/askstate internal/basics/member internal/basics/timing internal/cluster/call internal/cluster/channel internal/cluster/node/remote shard/internal/envelope shard/internal/message shard/internal/protocol transport wire"},
	{at: "shard/internal/custody", may: "internal/basics/fields internal/basics/member internal/basics/observe internal/basics/wake internal/cluster/call internal/cluster/channel shard/internal/envelope shard/internal/message"},
	{at: "shard/internal/host", may: "internal/basics/cell actor internal/basics/askstate internal/basics/extension internal/basics/member internal/basics/printable internal/basics/timing internal/cluster/window shard/internal/entity shard/internal/fence shard/internal/limit shard/internal/message shard/internal/protocol shard/internal/remember store"},
	{at: "shard/internal/routecheck", may: ". internal/basics/drops internal/basics/extension internal/basics/wake internal/cluster/node/mux internal/cluster/peerlink shard/internal/control shard/internal/envelope shard/internal/outbound shard/internal/protocol"},
	{at: "shard/internal/locate", may: ". internal/basics/member internal/basics/wake internal/cluster/node/callonly shard/internal/outbound shard/internal/protocol"},
	{at: "shard", may: "shard/internal/locate shard/internal/routecheck shard/internal/crowding internal/basics/cell . actor intercept internal/basics/actorhook internal/basics/askstate internal/basics/drops internal/basics/extension internal/basics/layout internal/basics/member internal/basics/observe internal/basics/printable internal/basics/problems internal/basics/timing internal/basics/wake internal/cluster/call internal/cluster/channel internal/cluster/node/callonly internal/cluster/node/mux internal/cluster/node/shutdown internal/cluster/peerlink internal/storage/ringleases internal/storage/shardlayout internal/storage/storeuse placement shard/internal/authority shard/internal/budget shard/internal/control shard/internal/coordinator shard/internal/custody shard/internal/envelope shard/internal/fence shard/internal/host shard/internal/inbound shard/internal/limit shard/internal/message shard/internal/outbound shard/internal/protocol shard/internal/region shard/internal/remember shard/internal/replicated shard/internal/ring shard/internal/shardid store transport wire"},
	{at: "internal/entities/shardhook", may: "wire internal/basics/askstate . actor internal/basics/extension shard store/driver"},
	{at: "internal/entities/schedule", may: "actor"},
	{at: "internal/entities/inbox/note", pureCode: true, may: "store"},
	{at: "internal/entities/inbox/inboxstate", pureCode: true, may: "internal/basics/timing internal/entities/inbox/note"},
	{at: "internal/entities/inbox", may: "internal/basics/actorhook internal/cluster/node/mux internal/cluster/peerlink internal/basics/stack internal/entities/inbox/inboxstate internal/entities/inbox/note internal/basics/extension internal/storage/marker internal/basics/timing internal/basics/member internal/basics/wake internal/storage/jobs internal/basics/headroom internal/basics/overload internal/storage/outage internal/storage/storeuse internal/storage/ringleases internal/basics/codecwait internal/basics/pace internal/basics/printable intercept internal/basics/observe . actor internal/basics/batch internal/basics/drops internal/entities/schedule store wire internal/cluster/node/callonly"},
	{at: "deliver", may: "internal/entities/shardhook internal/basics/extension internal/storage/outage internal/basics/observe . actor internal/entities/inbox internal/entities/schedule shard store wire internal/basics/member"},
	{at: "deliver/cron", may: "internal/basics/timing actor deliver internal/entities/schedule", libs: "github.com/netresearch/go-cron"},
	{at: "internal/entities/statecheck", may: "internal/basics/codecwait internal/basics/erased"},
	{at: "internal/operations/strictjson"},
	{at: "internal/operations/statepatch", may: "internal/basics/structure actor store internal/operations/strictjson"},
	{at: "internal/operations/console", may: "internal/basics/structure internal/operations/statepatch actor store internal/operations/strictjson"},
	{at: "internal/entities/limit", pure: true, may: "internal/basics/minheap"},
	{at: "internal/entities/work", may: "internal/storage/markertime internal/basics/timing internal/basics/wake internal/storage/jobs internal/entities/inbox internal/basics/codecwait internal/entities/limit . internal/basics/extension intercept internal/basics/observe internal/basics/pace internal/basics/printable shard store internal/cluster/node/callonly internal/basics/member"},
	{at: "internal/entities/seal", may: "internal/basics/observe internal/basics/codecwait internal/basics/structure internal/basics/erased wire"},
	{at: "internal/entities/stream", may: "internal/basics/wake internal/basics/codecwait actor internal/basics/erased internal/entities/statecheck internal/entities/work wire"},
	{at: "internal/entities/admission", may: "actor internal/basics/actorhook internal/basics/drops internal/basics/extension internal/basics/headroom internal/basics/member internal/basics/observe internal/basics/overload internal/basics/printable internal/entities/inbox"},
	{at: "internal/entities/engine", may: "internal/basics/stack internal/cluster/release internal/basics/minheap internal/basics/timing internal/basics/wake internal/storage/marker internal/storage/jobs internal/basics/overload internal/entities/admission transport internal/storage/storeuse internal/basics/errtree internal/basics/member internal/basics/printable internal/basics/codecwait internal/entities/seal internal/basics/extension internal/basics/erased internal/basics/pace internal/entities/statecheck internal/basics/structure internal/basics/observe actor internal/entities/inbox internal/basics/batch internal/basics/drops shard store wire"},
	{at: "internal/entities/builds", may: "internal/basics/codecwait . internal/entities/engine internal/storage/optional internal/storage/startup internal/basics/errtree internal/basics/member internal/basics/observe internal/basics/structure internal/basics/timing internal/basics/wake internal/storage/shardlayout store"},
	{at: "persist", may: ". internal/entities/builds internal/basics/actorhook internal/entities/shardhook actor internal/entities/engine internal/basics/erased internal/basics/observe internal/basics/structure shard store wire"},
	{at: "internal/entities/viewcache", may: "internal/basics/wake internal/basics/observe"},
	{at: "internal/entities/live", may: "internal/basics/timing internal/basics/wake actor internal/basics/member internal/basics/observe internal/basics/printable shard store"},
	{at: "internal/entities/index", may: "internal/basics/timing internal/basics/wake internal/cluster/node/callonly . actor internal/basics/codecwait internal/cluster/release internal/basics/batch internal/basics/erased internal/entities/inbox internal/cluster/margin internal/basics/observe internal/basics/printable internal/entities/statecheck internal/entities/engine shard store"},
	{at: "internal/entities/txn/locks", pure: true},
	{at: "internal/entities/txn/sessionstate", pure: true},
	{at: "internal/entities/txn", may: "internal/entities/work internal/cluster/node/mux internal/basics/extension internal/cluster/peerlink internal/entities/txn/sessionstate internal/basics/timing internal/basics/wake internal/cluster/release internal/storage/marker . internal/basics/codecwait internal/basics/batch internal/basics/drops internal/entities/index internal/basics/observe internal/basics/printable internal/entities/txn/locks internal/entities/engine internal/entities/inbox shard store transport wire", libs: "github.com/fxamacker/cbor/v2"},
	{at: "internal/operations/inventory", may: "internal/storage/markertime store internal/entities/inbox internal/entities/work internal/operations/console"},
	{at: "entity/internal/entity", may: "internal/basics/actorhook actor deliver internal/basics/extension internal/basics/printable internal/basics/structure internal/entities/inbox internal/entities/live internal/entities/work internal/operations/console internal/operations/inventory persist store/driver wire"},
	{at: "entity/internal/callerr", may: "actor deliver internal/basics/errtree internal/basics/outcomes internal/basics/printable internal/entities/engine internal/entities/work persist shard store/driver wire"},
	{at: "entity/internal/callers", may: "internal/basics/drops internal/basics/erased internal/basics/extension internal/basics/structure persist wire"},
	{at: "entity/internal/spec", may: "deliver entity/internal/callerr entity/internal/callers entity/internal/entity internal/basics/codecwait internal/basics/erased internal/basics/structure internal/entities/admission internal/entities/builds internal/entities/engine internal/entities/index internal/entities/live internal/entities/seal internal/entities/work persist wire"},
	{at: "entity/internal/running", may: ". actor deliver entity/internal/callerr entity/internal/callers entity/internal/entity entity/internal/spec internal/basics/actorhook internal/basics/callsite internal/basics/drops internal/basics/extension internal/basics/observe internal/basics/outcomes internal/basics/printable internal/basics/proflabel internal/basics/syncmap internal/entities/admission internal/entities/engine internal/entities/inbox internal/entities/live internal/entities/statecheck internal/entities/txn internal/entities/work internal/storage/markertime persist shard store/driver wire"},
	{at: "entity/internal/watch", may: ". actor entity/internal/callerr entity/internal/entity entity/internal/spec internal/basics/actorhook internal/basics/errtree internal/basics/member internal/basics/observe internal/basics/printable internal/basics/wake internal/entities/work persist shard store transport"},
	{at: "entity/internal/send", may: "internal/basics/askstate internal/entities/shardhook . actor deliver entity/internal/callerr entity/internal/callers entity/internal/entity entity/internal/running entity/internal/spec entity/internal/watch intercept internal/basics/actorhook internal/basics/extension internal/basics/member internal/basics/observe internal/basics/outcomes internal/basics/printable internal/basics/wake internal/entities/admission internal/entities/builds internal/entities/engine internal/entities/inbox internal/entities/index internal/entities/live internal/entities/txn internal/entities/viewcache internal/entities/work internal/operations/console persist shard store"},
	{at: "entity/internal/query", may: "entity/internal/callerr entity/internal/entity entity/internal/running entity/internal/send entity/internal/spec internal/basics/codecwait internal/basics/extension internal/entities/engine internal/entities/index internal/entities/live internal/operations/console persist store wire"},
	{at: "entity/internal/sockets", may: ". actor entity/internal/callerr entity/internal/entity entity/internal/query entity/internal/running entity/internal/send entity/internal/spec entity/internal/watch internal/basics/extension internal/basics/observe internal/basics/printable internal/basics/wake internal/entities/inbox internal/entities/live internal/entities/shardhook internal/entities/work persist store/driver"},
	{at: "entity/internal/erasure", may: "actor deliver entity/internal/callerr entity/internal/callers entity/internal/entity entity/internal/query entity/internal/running entity/internal/send entity/internal/spec internal/entities/engine internal/entities/inbox internal/entities/work internal/operations/console internal/operations/inventory store"},
	{at: "entity/internal/repeats", may: "entity/internal/entity entity/internal/spec internal/basics/codecwait internal/basics/structure internal/basics/timing internal/basics/wake internal/entities/inbox internal/entities/seal internal/entities/work internal/storage/paging persist store/driver wire"},
	{at: "entity/internal/dispatch", may: "actor deliver entity/internal/callerr entity/internal/entity entity/internal/erasure entity/internal/repeats entity/internal/running entity/internal/spec entity/internal/watch intercept internal/basics/actorhook internal/basics/codecwait internal/basics/erased internal/basics/extension internal/basics/observe internal/basics/printable internal/entities/admission internal/entities/builds internal/entities/engine internal/entities/inbox internal/entities/index internal/entities/live internal/entities/seal internal/entities/shardhook internal/entities/statecheck internal/entities/txn internal/entities/work internal/operations/console internal/operations/statepatch internal/storage/markertime persist shard store/driver wire"},
	{at: "entity/internal/hosting", may: ". actor deliver entity/internal/callerr entity/internal/dispatch entity/internal/entity entity/internal/erasure entity/internal/query entity/internal/running entity/internal/send entity/internal/sockets entity/internal/spec entity/internal/watch internal/basics/extension internal/basics/observe internal/basics/outcomes internal/basics/structure internal/cluster/node/callonly internal/entities/admission internal/entities/builds internal/entities/engine internal/entities/inbox internal/entities/index internal/entities/seal internal/entities/shardhook internal/entities/txn internal/entities/work internal/operations/console internal/storage/markertime persist shard store/driver"},
	{at: "entity/internal/sandbox", may: ". actor entity/internal/entity entity/internal/hosting entity/internal/send entity/internal/spec internal/basics/actorhook internal/basics/extension internal/basics/pace internal/basics/printable internal/basics/wake internal/entities/engine internal/entities/inbox internal/entities/shardhook store"},
	{at: "entity/internal/builtin", may: "entity/internal/callerr entity/internal/entity entity/internal/hosting entity/internal/query entity/internal/running entity/internal/send entity/internal/spec internal/basics/erased internal/entities/inbox internal/entities/live internal/entities/work shard"},
	{at: "entity/internal/task", may: ". deliver entity/internal/builtin entity/internal/callerr entity/internal/entity entity/internal/erasure entity/internal/hosting entity/internal/query entity/internal/running entity/internal/sandbox entity/internal/send entity/internal/spec entity/internal/watch intercept internal/basics/codecwait internal/basics/erased internal/basics/outcomes internal/basics/structure internal/basics/timing internal/basics/wake internal/entities/builds internal/entities/engine internal/entities/inbox internal/entities/seal internal/entities/stream internal/entities/work internal/operations/console internal/storage/markertime internal/storage/shardlayout persist store/driver transport wire"},
	{at: "entity/internal/limithost", may: ". actor entity/internal/builtin entity/internal/callerr entity/internal/callers entity/internal/entity entity/internal/hosting entity/internal/running entity/internal/sandbox entity/internal/send entity/internal/spec internal/basics/extension internal/basics/observe internal/cluster/node/mux internal/cluster/peerlink internal/entities/limit internal/entities/work persist"},
	{at: "entity/internal/streamhost", may: ". deliver entity/internal/builtin entity/internal/callerr entity/internal/entity entity/internal/hosting entity/internal/running entity/internal/sandbox entity/internal/send entity/internal/spec internal/basics/codecwait internal/basics/erased internal/basics/printable internal/entities/engine internal/entities/stream internal/entities/work internal/storage/shardlayout persist store"},
	{at: "entity", may: ". actor deliver entity/internal/callerr entity/internal/callers entity/internal/entity entity/internal/erasure entity/internal/hosting entity/internal/limithost entity/internal/query entity/internal/running entity/internal/sandbox entity/internal/send entity/internal/sockets entity/internal/spec entity/internal/streamhost entity/internal/task entity/internal/watch internal/basics/erased internal/basics/extension internal/basics/observe internal/basics/outcomes internal/basics/structure internal/entities/engine internal/entities/index internal/entities/limit internal/entities/live internal/entities/stream internal/entities/txn internal/entities/work persist shard wire"},
	{at: "internal/entities/entityhook", may: ". entity internal/basics/extension internal/entities/work"},
	{at: "internal/workflows/runlog", may: "internal/basics/extension internal/basics/outcomes internal/basics/errtree entity internal/basics/erased internal/entities/work store wire"},
	{at: "internal/workflows/restart", may: "entity internal/entities/inbox internal/workflows/runlog"},
	{at: "internal/workflows/childstate", may: "internal/workflows/restart internal/workflows/runlog"},
	{at: "internal/workflows/definition", may: "internal/entities/entityhook internal/basics/timing deliver entity internal/basics/codecwait internal/basics/erased internal/basics/structure internal/entities/schedule internal/entities/seal internal/entities/work internal/workflows/runlog persist wire"},
	{at: "internal/workflows/scheduler", may: "internal/basics/wake entity internal/basics/codecwait internal/entities/work internal/workflows/runlog"},
	{at: "internal/workflows/planner", may: "internal/storage/markertime persist entity internal/basics/codecwait internal/entities/work internal/workflows/runlog internal/workflows/scheduler wire"},
	{at: "internal/workflows/function", may: "internal/entities/builds internal/entities/engine internal/entities/seal internal/basics/callsite internal/operations/console entity internal/basics/codecwait internal/basics/erased internal/basics/errtree internal/basics/extension internal/basics/observe internal/basics/printable internal/basics/structure internal/entities/work internal/workflows/definition internal/workflows/planner internal/workflows/runlog internal/workflows/scheduler persist store wire"},
	{at: "internal/workflows/listing", may: "internal/storage/markertime internal/basics/timing internal/entities/engine internal/storage/jobs . internal/basics/observe internal/basics/pace internal/basics/printable internal/entities/inbox internal/entities/work internal/workflows/runlog store entity internal/basics/member internal/operations/console wire"},
	{at: "internal/workflows/runentity", may: "internal/storage/markertime internal/entities/entityhook internal/basics/outcomes internal/basics/wake internal/basics/overload internal/entities/admission internal/storage/shardlayout placement internal/storage/jobs . deliver entity intercept internal/basics/drops internal/basics/extension internal/basics/observe internal/basics/pace internal/basics/printable internal/entities/engine internal/entities/inbox internal/entities/seal internal/entities/statecheck internal/entities/stream internal/entities/work internal/operations/console internal/workflows/childstate internal/workflows/definition internal/workflows/listing internal/workflows/restart internal/workflows/runlog persist store transport wire internal/cluster/node/callonly internal/basics/member"},
	{at: "internal/workflows/execution", may: "internal/basics/stack internal/basics/wake internal/basics/observe internal/entities/statecheck entity intercept internal/entities/work internal/workflows/definition internal/workflows/function internal/workflows/planner internal/workflows/runentity internal/workflows/runlog internal/workflows/scheduler wire"},
	{at: "internal/workflows/sweep", may: "internal/entities/engine internal/entities/entityhook . entity internal/basics/codecwait internal/basics/erased internal/basics/printable internal/entities/seal internal/entities/work internal/workflows/definition internal/workflows/function internal/workflows/planner internal/workflows/runentity internal/workflows/runlog internal/workflows/scheduler persist wire"},
	{at: "internal/workflows/control", may: "internal/entities/entityhook internal/basics/structure internal/basics/timing internal/basics/wake internal/basics/overload internal/entities/admission internal/basics/erased internal/operations/strictjson internal/workflows/definition entity internal/basics/codecwait internal/entities/engine internal/entities/work internal/operations/console internal/workflows/restart internal/workflows/runentity internal/workflows/runlog store wire"},
	{at: "internal/workflows/runhook", may: "internal/entities/entityhook entity internal/basics/erased internal/entities/work internal/operations/console internal/workflows/function internal/workflows/runentity internal/workflows/runlog"},
	{at: "workflow", may: "internal/basics/wake internal/entities/entityhook internal/entities/builds . deliver entity internal/basics/codecwait internal/basics/erased internal/basics/extension internal/basics/printable internal/basics/structure internal/entities/inbox internal/entities/stream internal/entities/work internal/operations/console internal/storage/shardlayout internal/workflows/control internal/workflows/definition internal/workflows/execution internal/workflows/function internal/workflows/listing internal/workflows/restart internal/workflows/runentity internal/workflows/runlog internal/workflows/scheduler internal/workflows/sweep store wire internal/entities/schedule internal/cluster/release internal/entities/seal internal/basics/errtree internal/entities/engine intercept internal/basics/drops internal/basics/observe internal/basics/pace internal/entities/statecheck persist transport"},
	{at: "internal/entities/runhook", may: "entity internal/basics/extension internal/basics/erased internal/entities/work"},
	{at: "internal/entities/appsql", may: "internal/entities/entityhook internal/storage/jobs internal/basics/timing internal/basics/wake internal/storage/pgtables internal/storage/startup internal/storage/drivers . entity internal/basics/drops internal/basics/observe internal/basics/printable internal/entities/work"},
	{at: "sqlstep/internal/steps", may: "internal/entities/engine internal/basics/wake internal/storage/pgtables internal/storage/startup internal/basics/codecwait . entity internal/entities/appsql internal/basics/erased internal/basics/observe internal/basics/printable internal/workflows/definition internal/workflows/function internal/workflows/runhook internal/entities/stream internal/entities/work persist workflow"},
	{at: "sqlstep", may: "internal/storage/pgtables entity internal/entities/work sqlstep/internal/steps workflow"},
	{at: "sqlstep/pgxstep", may: "internal/storage/pgxconfirm entity sqlstep/internal/steps workflow", libs: "github.com/jackc/pgx/v5"},
	{at: "outbox", may: "internal/entities/entityhook internal/basics/timing internal/storage/pgtables internal/cluster/node/callonly internal/storage/startup internal/storage/shardlayout . deliver entity internal/entities/appsql internal/basics/extension internal/entities/engine internal/entities/inbox internal/basics/observe internal/basics/printable internal/workflows/definition internal/entities/work persist store workflow"},
	{at: "outbox/pgxoutbox", may: "internal/storage/pgxconfirm outbox", libs: "github.com/jackc/pgx/v5"},
	{at: "internal/operations/upgraded", may: "internal/basics/wake internal/basics/observe"},
	{at: "gateway", may: "internal/workflows/runlog internal/entities/work internal/entities/entityhook internal/basics/outcomes internal/basics/wake internal/basics/errtree internal/basics/observe internal/basics/overload internal/entities/index internal/entities/live internal/operations/upgraded internal/entities/stream internal/basics/extension internal/operations/accept deliver entity internal/basics/drops internal/basics/printable internal/operations/strictjson persist shard store transport wire workflow", libs: "github.com/coder/websocket go.opentelemetry.io/otel"},
	{at: "client", libs: "github.com/coder/websocket"},
	{at: "entity/entitytest", may: "entity internal/basics/structure"},
	{at: "deliver/flow", may: "internal/cluster/node/mux internal/basics/extension internal/cluster/peerlink internal/basics/member internal/basics/observe internal/basics/errtree internal/basics/timing internal/basics/wake internal/storage/storeuse . actor internal/basics/drops internal/cluster/window store wire internal/cluster/node/callonly"},
	{at: "projection", may: "internal/entities/work internal/entities/shardhook internal/cluster/node/mux internal/cluster/peerlink internal/entities/entityhook internal/entities/engine internal/entities/builds internal/basics/batch internal/basics/extension entity internal/basics/errtree internal/basics/printable internal/basics/timing internal/basics/wake internal/cluster/release internal/storage/jobs internal/storage/shardlayout internal/basics/codecwait . actor internal/basics/drops internal/entities/inbox internal/basics/observe persist shard store wire internal/storage/pgtables internal/storage/startup internal/basics/member"},
	{at: "internal/operations/exporters", may: ". intercept"},
	{at: "internal/operations/adminjson", may: "deliver workflow"},
	{at: "manage/internal/web", may: ". deliver entity internal/basics/errtree internal/basics/observe internal/basics/outcomes internal/basics/printable internal/basics/seldom internal/entities/engine internal/entities/inbox internal/entities/index internal/operations/adminjson internal/operations/console internal/workflows/runentity projection shard store store/driver workflow"},
	{at: "manage/internal/display", may: ". internal/basics/member internal/operations/adminjson internal/operations/console internal/operations/statepatch internal/workflows/listing shard store/driver wire"},
	{at: "manage/internal/report", may: ". actor deliver entity internal/basics/extension internal/basics/member internal/basics/observe internal/basics/outcomes internal/basics/pace internal/basics/printable internal/basics/wake internal/cluster/release internal/entities/inbox internal/entities/shardhook internal/entities/work internal/operations/adminjson internal/operations/console internal/operations/exporters internal/storage/jobs internal/storage/outage internal/workflows/listing internal/workflows/runentity internal/workflows/runlog manage/internal/display manage/internal/web persist projection sbr shard store store/driver wire workflow"},
	{at: "manage/internal/clusterapi", may: ". deliver internal/basics/errtree internal/basics/member internal/basics/observe internal/basics/printable internal/basics/wake internal/cluster/node/callonly internal/entities/shardhook internal/operations/adminjson manage/internal/display manage/internal/report manage/internal/web shard workflow"},
	{at: "manage/internal/workapi", may: ". entity internal/basics/observe internal/basics/printable internal/entities/inbox internal/entities/limit internal/entities/work internal/operations/adminjson internal/operations/console internal/operations/inventory internal/storage/paging internal/storage/shardlayout internal/workflows/control internal/workflows/listing internal/workflows/restart internal/workflows/runentity internal/workflows/runlog manage/internal/display manage/internal/report manage/internal/web persist projection store store/driver wire workflow"},
	{at: "manage/internal/entityapi", may: ". deliver entity internal/basics/extension internal/basics/member internal/basics/observe internal/basics/printable internal/basics/wake internal/entities/builds internal/entities/engine internal/entities/inbox internal/entities/index internal/operations/adminjson internal/operations/console internal/operations/inventory internal/operations/statepatch internal/operations/strictjson internal/storage/outage internal/storage/paging internal/workflows/listing internal/workflows/runentity internal/workflows/runlog manage/internal/display manage/internal/report manage/internal/web manage/internal/workapi persist shard store store/driver wire workflow"},
	{at: "manage", may: ". internal/basics/extension internal/basics/problems internal/operations/adminjson internal/operations/console internal/workflows/listing internal/workflows/runentity manage/internal/clusterapi manage/internal/display manage/internal/entityapi manage/internal/report manage/internal/web manage/internal/workapi shard"},
	{at: "internal/operations/headroom"},
	{at: "manage/prometheus", may: "internal/entities/inbox internal/basics/member internal/basics/extension internal/basics/outcomes . internal/operations/exporters deliver internal/basics/observe internal/basics/printable manage projection shard store workflow", libs: "github.com/prometheus/client_golang"},
	{at: "manage/otel", may: "internal/basics/observe internal/operations/exporters internal/basics/outcomes intercept internal/basics/errtree", libs: "go.opentelemetry.io/otel"},
	{at: "app/internal/precheck", may: "internal/storage/markertime internal/basics/structure internal/entities/builds internal/storage/shardlayout internal/workflows/function wire . internal/basics/errtree internal/basics/member internal/basics/observe internal/basics/printable internal/basics/sorting internal/entities/engine internal/entities/inbox internal/entities/work internal/operations/console internal/storage/startup internal/workflows/listing internal/workflows/runlog store transport workflow"},
	{at: "app", may: "internal/basics/timing internal/entities/work internal/storage/startup internal/entities/builds app/internal/precheck internal/entities/appsql internal/basics/problems internal/basics/wake . internal/basics/observe internal/operations/upgraded internal/operations/accept internal/basics/drops internal/basics/textfile discover entity internal/storage/drivers internal/operations/exporters internal/basics/headroom manage shard store store/dsn transport", libs: "github.com/agnivade/levenshtein github.com/caarlos0/env/v11"},
	{at: "app/otlp", may: "internal/basics/drops internal/operations/exporters manage/otel", libs: "go.opentelemetry.io"},
	{at: "cmd/troupe", may: "internal/workflows/listing internal/operations/adminjson internal/basics/wake internal/operations/inventory internal/operations/statepatch internal/storage/pgtables internal/operations/strictjson internal/entities/limit internal/entities/inbox internal/operations/console internal/entities/index internal/storage/storecopy internal/storage/drivers internal/storage/reshard store internal/cluster/release internal/basics/textfile deliver entity store/dsn internal/basics/printable manage store/cassandra store/postgres store/sqlite workflow", libs: "github.com/spf13/cobra"},

	// For tests only: nothing above imports them.
	{at: "internal/basics/member/membertest", may: "internal/basics/member"},
	{at: "internal/cluster/release/releasetest", may: ". internal/cluster/release"},
	{at: "internal/testing/vectortest"},
	{at: "internal/testing/compiletest"},
	{at: "internal/testing/seeded"},
	{at: "internal/testing/inventory"},
	{at: "internal/testing/replay/seed"},
	{at: "internal/testing/replay", may: "internal/testing/replay/seed"},
	{at: "internal/testing/tier"},
	{at: "internal/testing/browsertest", may: "internal/testing/tier", libs: "github.com/chromedp/chromedp github.com/chromedp/cdproto"},
	{at: "internal/testing/pgtest", may: "internal/testing/tier store/postgres/postgrestest"},
	{at: "internal/testing/inboxtest", may: "internal/storage/marker . deliver entity store"},
	{at: "internal/testing/verdicttest", may: ". entity internal/cluster/verdict shard store transport troupetest"},
	{at: "internal/testing/indextest", may: ". entity internal/entities/index store troupetest"},
	{at: "internal/testing/requestlog", may: "store"},
	{at: "internal/testing/directtest", may: "internal/workflows/runentity"},
	{at: "internal/testing/servertest", may: "transport/certtest", libs: "github.com/apache/cassandra-gocql-driver/v2"},
	{at: "internal/testing/sim", may: "internal/cluster/verdict internal/basics/timing internal/cluster/failover internal/basics/member internal/cluster/margin internal/cluster/phi internal/cluster/gossip internal/cluster/membership internal/cluster/downing"},
	{at: "shard/internal/shardsim", may: "internal/basics/member placement " +
		"internal/storage/lease store shard/internal/protocol shard/internal/coordinator shard/internal/region shard/internal/ring"},
	{at: "test/deploytest"},
	{at: "test/growth"},
	{at: "test/outcomes"},
	{at: "test/overload"},
	{at: "test/swarm"},
	{at: "test/replay", may: "internal/testing/replay"},
	{at: "test/ci", may: "internal/testing/inventory internal/testing/tier"},
	{at: "test/stormtest", may: "internal/basics/member transport"},
	{at: "test/nodetest"},
	{at: "test/downs"},
	{at: "test/relay"},
	{at: "test/loadtest"},
	{at: "test/sagas"},
	{at: "test/model"},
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
	may := append(strings.Fields(r.may), "internal/basics/sorting") // these two stand in for the standard library
	if !r.pure {
		may = append(may, "internal/basics/syncmap")
	}
	if slices.Contains(may, "store") {
		may = append(may, "store/driver", "internal/storage/optional", "internal/storage/paging") // these serve any caller of a store
	}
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
		if dir = filepath.ToSlash(dir); dir != "test/tools" && dir != "cmd/troupevet" && !slices.Contains(in, dir) {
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
