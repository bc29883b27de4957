//go:build full || acceptance

package deploytest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A site is a cluster in virtual time whose nodes are replaced one by one.
type site struct {
	*testing.T
	db      *recordStore
	network *transport.Memory
	ports   int

	mu  sync.Mutex
	log strings.Builder // warnings
}

// A recordStore counts the requests for the records of builds, and can make them slow or fail.
type recordStore struct {
	*store.Memory
	requests atomic.Int64
	latency  atomic.Int64
	fails    atomic.Bool
}

func (s *recordStore) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	if shard.Type == "troupe.builds" { // every write follows a read
		s.requests.Add(1)
		if s.fails.Load() {
			return driver.Entry{}, errors.New("the disk has failed")
		}
		select {
		case <-time.After(time.Duration(s.latency.Load())):
		case <-ctx.Done():
		}
	}
	return s.Memory.Get(ctx, shard, key)
}

func atSite(t *testing.T, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		test(&site{T: t, db: &recordStore{Memory: store.NewMemory()}, network: transport.NewMemory()})
	})
}

func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

// wantWarnings takes the warnings about builds since the last call, and expects one with each text.
func (s *site) wantWarnings(texts ...string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := slices.DeleteFunc(strings.Split(s.log.String(), "\n"), func(line string) bool { return !strings.Contains(line, "this build") })
	s.log.Reset()
	if !slices.EqualFunc(lines, texts, strings.Contains) {
		s.Errorf("the warnings are %q, want %q", lines, texts)
	}
}

func (s *site) config(roles ...string) app.Config {
	s.ports++
	node := troupe.Config{
		Name: "site", Roles: roles, Store: s.db, Transport: s.network, Listen: fmt.Sprint("127.0.0.1:", 1000+s.ports),
		Log: slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	return app.Config{Node: node}
}

// start runs a node without package app, uses it, and returns a minute later.
func (s *site) start(p program, roles ...string) (stop func()) {
	return s.startOn(s.node(roles...), p)
}

func (s *site) node(roles ...string) *troupe.Node {
	n := must(troupe.Start(s.Context(), s.config(roles...).Node))
	s.Cleanup(n.Kill)
	return n
}

func (s *site) startOn(n *troupe.Node, p program) (stop func()) {
	must(p(&app.Node{Node: n}))(s.Context())
	time.Sleep(time.Minute)
	return func() { must(0, n.Leave(s.Context())) }
}

// force is start with the flag -check-accept for all findings of the program's check.
func (s *site) force(p program) (stop func()) {
	var r checkReport
	report, _ := app.Check(s.Context(), s.config(), p.start)
	must(0, json.Unmarshal(report, &r))
	n := s.node()
	builds.Of(n).Accept(r.ids())
	return s.startOn(n, p)
}

func hostedBy(role string, p program) program {
	return func(n *app.Node) (func(context.Context), error) {
		return p(&app.Node{Node: n.Node, Sharding: entity.Sharding{Role: role}})
	}
}

func slowly(pause time.Duration, p program) program {
	return func(n *app.Node) (func(context.Context), error) {
		time.Sleep(pause)
		return p(n)
	}
}

var (
	wallets        = holding("wallet", wallet{Cents: 250})
	grownWallets   = holding("wallet", walletGrown{Cents: 250, Limit: 1})
	renamedWallets = holding("wallet", walletRenamed{Balance: 250})
	cards          = holding("card", 1)
)

func TestTheCheckComparesWithTheBuildsThatRun(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(taking(wallet{}, false))
		stopCanary := s.force(taking(walletRenamed{}, false))
		if r := wantFinding(s.T, s.config(), taking(wallet{}, false), "field balance is gone"); len(r.Compared) != 2 {
			t.Errorf("compared with %+v, want both builds", r.Compared)
		}
		stopCanary()
		wantFinding(s.T, s.config(), taking(wallet{}, false), "")
	})
}

func TestWithoutARecordTheCheckNamesTheKeptFields(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(together(wallets, taking(entity.None{}, true)))()
		s.forgetBuilds()
		wantFinding(s.T, s.config(), together(renamedWallets, taking(entity.None{}, true)), "")
		wantFinding(s.T, s.config(), together(renamedWallets, taking("sold", true)),
			`(?s)stored argument of "bid".*keep the method's argument.*1 have data in "walletRenamed.cents".*No build of this service is recorded.*Findings: 1`)
	})
}

func TestTheRecordOutlastsAnOutageAndThenCostsNothing(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(func(n *app.Node) (func(context.Context), error) {
			builds.Of(n.Node).Hold()
			use, err := wallets(n) // Join needs the ledger
			s.db.fails.Store(true)
			return use, builds.Of(n.Node).Complete(err)
		})
		s.wantWarnings("without a comparison", "are not recorded")
		s.db.fails.Store(false)
		time.Sleep(3 * time.Minute)
		before := s.db.requests.Load()
		time.Sleep(time.Hour)
		if idle := s.db.requests.Load() - before; idle > 0 {
			t.Errorf("%d requests in an idle hour, want none", idle)
		}
		if r := wantFinding(s.T, s.config(), renamedWallets, "field cents is gone"); len(r.Compared) != 1 {
			t.Errorf("compared with %+v, want the recorded build", r.Compared)
		}
	})
}

func TestAStartWithUnchangedKeysReadsOnlyTheCurrentBuilds(t *testing.T) {
	atSite(t, func(s *site) {
		var requests []int64
		for release := range 10 {
			carts := cartsOf[plainCart]()
			entity.Method(carts, fmt.Sprint("method", release), func(*plainCart, entity.Ctx, int) (int, error) { return 0, nil })
			before := s.db.requests.Load()
			host(s, carts).stop()
			requests = append(requests, s.db.requests.Load()-before)
		}
		if requests[9] > requests[1] {
			t.Errorf("the requests of a start grow with the recorded builds: %v", requests)
		}
	})
}

func TestNodesThatStartTogetherShareOneRecord(t *testing.T) {
	atSite(t, func(s *site) {
		const nodes = 12
		cluster := troupetest.New(s.T, nodes, func(n *troupe.Node) (func(context.Context), error) {
			return together(wallets, slowly(time.Second, cards))(&app.Node{Node: n})
		}, func(_ int, c *troupe.Config) { c.Store = s.db })
		time.Sleep(time.Minute)
		name := cluster.Node(0).Name()
		entries := recordsOf(s.T, s.db, name).Entries
		rows := must(s.db.List(s.Context(), driver.Shard{Cluster: name, Type: "troupe.builds", ID: "builds"}, "", 100))
		if len(entries) != 1 || len(entries[0].Nodes) != nodes || len(rows) != 4 {
			t.Errorf("%d rows with the entries %+v, want the catalog, two ledgers and one build with %d nodes", len(rows), entries, nodes)
		}
	})
}

func TestTheTypesOfAnotherServiceAreNoFinding(t *testing.T) {
	for name, roles := range map[string][]string{"other roles": {"sales"}, "another mode": nil} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.start(together(taking(purse{}, true), cards), roles...)
				s.start(wallets)
				wantFinding(s.T, s.config(), grownWallets, "")
				wantFinding(s.T, s.config(), renamedWallets, `(?s)Left out \["auction" "card"\].*Findings: 1`)
			})
		})
	}
}

func TestAServiceMayStopCallingAType(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(hostedBy("bank", wallets), "bank")()
		s.start(hostedBy("bank", wallets), "bank")
		s.start(together(hostedBy("bank", wallets), hostedBy("web", cards)), "web")
		wantFinding(s.T, s.config("web"), hostedBy("web", cards), "")
		wantFinding(s.T, s.config("bank"), hostedBy("bank", holding("purse", wallet{})), "wallet: 1 of its entities")
	})
}

func TestAnAcceptedFindingHidesNoOther(t *testing.T) {
	atSite(t, func(s *site) {
		s.start(together(grownWallets, cards))
		c := s.config()
		capped := holding("wallet", struct {
			wallet
			Cap int
		}{})
		first := wantFinding(s.T, c, together(capped, cards), "field Limit is gone").Findings
		c.CheckAccept = []string{first[0].ID}
		if r := wantFinding(s.T, c, together(capped, cards), ""); !slices.Equal(r.Accepted, first) {
			t.Errorf("accepted %v, want %v", r.Accepted, first)
		}
		wantFinding(s.T, c, together(renamedWallets, cards), "(?s)field cents is gone.*Accepted "+first[0].ID+".*Findings: 1")
	})
}

// bareJSON is a codec that does not report unknown fields.
type bareJSON struct{}

func (bareJSON) Name() string                       { return "bare" }
func (bareJSON) Decode(data []byte, into any) error { return json.Unmarshal(data, into) }

func (bareJSON) Append(dst []byte, v any) ([]byte, error) {
	data, err := json.Marshal(v)
	return append(dst, data...), err
}

// adopting is a codec in the first release of an encryption, which still writes plain CBOR.
type adopting struct{ wire.Codec }

func (adopting) Name() string { return "adopting" }

// Two Go types with the same encoding of their own.
type (
	oldCode struct{ text string }
	newCode struct{ oldCode }
)

func (c oldCode) MarshalText() ([]byte, error) { return []byte(c.text), nil }

func (c *oldCode) UnmarshalText(text []byte) error {
	c.text = string(text)
	return nil
}

// A fragile value is valid JSON, but cannot be described as CBOR without calling a method that panics.
type fragile struct {
	Any  any
	Next *fragile
	Hook func() `json:"-" cbor:"hook"`
	Key  brittle
}

type brittle struct{ N int }

func (brittle) MarshalBinary() ([]byte, error) { panic("not for CBOR") }

type countedCodec struct {
	bareJSON
	calls *atomic.Int64
}

func (c countedCodec) Append(dst []byte, v any) ([]byte, error) {
	c.calls.Add(1)
	return c.bareJSON.Append(dst, v)
}

func TestARecordNeedsNoCallOfTheApplicationsCodec(t *testing.T) {
	atSite(t, func(s *site) {
		codec := countedCodec{calls: new(atomic.Int64)}
		p := holding("t", fragile{Any: 1}, entity.Codec(codec))
		var atJoin int64
		s.start(func(n *app.Node) (func(context.Context), error) {
			_, err := p(n)
			return func(context.Context) { atJoin = codec.calls.Load() }, err
		})
		s.wantWarnings()
		if later := codec.calls.Load() - atJoin; later > 0 || len(recordsOf(s.T, s.db, "site").Entries) != 1 {
			t.Errorf("%d calls of the codec after Join, and the records %+v; want no call and one build", later, recordsOf(s.T, s.db, "site"))
		}
		wantFinding(s.T, s.config(), p, "")
	})
}

func TestOtherChangesOfADeclaration(t *testing.T) {
	type narrow = struct{ N int32 }
	type optional = struct{ N *int32 }
	type emptied = struct {
		wire.Unknown
		N, Old int
	}
	type replaced = struct {
		wire.Unknown
		N, New int
	}
	type spelled = struct {
		wire.Unknown
		Amount string
	}
	type noted = struct{ Note string }
	bare := entity.Codec(bareJSON{})
	inMemory := program(func(n *app.Node) (func(context.Context), error) {
		_, err := entity.InMemory[purse]("wallet").Join(n.Node)
		return func(context.Context) {}, err
	})
	for name, d := range map[string]deployment{
		"wider number":            {from: holding("t", narrow{1}), to: holding("t", struct{ N int64 }{1})},
		"pointer":                 {from: holding("t", narrow{1}), to: holding("t", optional{new(int32(1))})},
		"name of a Go type":       {from: taking(oldCode{"a"}, true), to: taking(newCode{oldCode{"a"}}, true)},
		"first encrypted release": {from: wallets, to: holding("wallet", wallet{Cents: 1}, entity.Codec(adopting{wire.CBOR}))},
		"unrelated arguments":     {from: taking(noted{}, false), to: taking(one{}, false), forward: "field Note is gone"},
		"emptied and added":       {from: holding("t", emptied{N: 1}), to: holding("t", replaced{N: 1}, entity.Removed("Old"))},
		"removed and kept":        {from: grownWallets, to: holding("wallet", wallet{Cents: 1}, entity.Removed("Limit"))},
		"kept, but not declared":  {from: grownWallets, to: wallets, forward: "field Limit is gone"},
		"renamed to another kind": {from: wallets, to: holding("wallet", spelled{Amount: "250"}), forward: "field cents is gone", backward: "field Amount is gone"},
		"integer to float":        {from: holding("t", one{1}), to: holding("t", struct{ N float64 }{1}), forward: "was int64", backward: "was float64"},
		"silent codec":            {from: holding("t", purse{1}, bare), to: holding("t", purseRenamed{1}, bare), forward: "cents is gone", backward: "balance is gone"},
		"no longer stored":        {from: holding("wallet", purse{1}), to: inMemory, forward: "was stored and is now in memory"},
		"removed type":            {from: together(wallets, cards), to: wallets, forward: "card: 1 of its entities"},
		"removed type, no data":   {from: together(cards, inMemory), to: cards},
		"shards, nothing stored":  {from: sharded(10, shardedInMemory), to: sharded(20, shardedInMemory), forward: "running nodes have 10 shards", backward: "have 20 shards"},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				stop := s.start(d.from)
				wantFinding(s.T, s.config(), d.to, d.forward)
				stop()
				s.force(d.to)
				wantFinding(s.T, s.config(), d.from, d.backward)
			})
		})
	}
}

func shardedInMemory(n *app.Node) (func(context.Context), error) {
	_, err := entity.InMemory[int]("room").Join(n.Node, n.Sharding)
	return func(context.Context) {}, err
}
