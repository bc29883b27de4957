package compat

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/singleton"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/topic"
)

type discard struct{}

func (discard) Receive(troupe.ID, peerlink.Lane, []byte) {}

func TestPortNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _, _ := startPair(t, troupe.Config{})
		join(t, node, shard.Type[save]{})
		_, err := singleton.Join(node, singleton.Type[save]{Name: "audit", Start: startSaver, Protocol: saveProtocol})
		check(t, err)
		_, err = topic.Open[int](node, "news")
		check(t, errors.Join(err, replica.Start(node)))
		for _, name := range []string{
			"troupe.membership", "troupe.call", "troupe.alive", "troupe.admission",
			"troupe.shard/account", "troupe.messages/account", "troupe.singleton/audit", "troupe.replica", "troupe.topic", "troupe.routes",
		} {
			if _, err := extension.Open(node).OpenPort(node, name, discard{}); !errors.Is(err, mux.ErrPortTaken) {
				t.Errorf("Open(%q) = %v; want the port to be open already", name, err)
			}
		}
	})
}

// A seed compares these strings with its own and refuses a node that differs.
func TestSettingsComparedAtJoin(t *testing.T) {
	for want, downing := range map[string]sbr.Settings{
		"keep-majority{Role:}|by size|by StableAfter": {},
		"at once|never":                         {StableAfter: -1, DownAllWhenUnstable: -1},
		"9s|8s":                                 {StableAfter: 9 * time.Second, DownAllWhenUnstable: 8 * time.Second},
		"down-all{}":                            {Strategy: sbr.DownAll{}},
		"keep-oldest{Role: DownIfAlone:false}":  {Strategy: sbr.KeepOldest{}},
		"static-quorum{Role: Size:2}":           {Strategy: sbr.StaticQuorum{Size: 2}},
		"lease-majority{Role: AcquireDelay:0s}": {Strategy: sbr.LeaseMajority{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := troupe.Config{Downing: downing}
			if _, ok := downing.Strategy.(sbr.LeaseMajority); ok {
				c.Store = store.NewMemory()
			}
			_, _, frames := startPair(t, c)
			frames.wantStrings(t, "troupe.membership", strings.Split(want, "|")...)
			frames.wantStrings(t, "troupe.membership",
				"Downing.Strategy", "Downing.StableAfter", "Downing.DownAllWhenUnstable",
				"NoCrashDetection", "false", "Times.Isolation", "500ms",
				"Times.Heartbeat", "1s", "Times.AcceptablePause", "3s", "Times.MinStdDeviation", "100ms", "Times.Reaper", "1s")
		})
	}
}

// Nodes host a type together only if they describe it with the same string.
func TestTypeDescriptions(t *testing.T) {
	for want, typ := range map[string]shard.Type[save]{
		"1000 shards, ShardOf 5ddf5106":                                 {},
		"10 shards, ShardOf 85a5abdc, 2 always live (42ae4c20d4068209)": {Shards: 10, Always: []string{"ann", "bob"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			first, second, frames := startPair(t, troupe.Config{Store: store.NewMemory()})
			join(t, first, typ)
			join(t, second, typ)
			time.Sleep(5 * time.Second)
			frames.wantStrings(t, "troupe.shard/account", want)
		})
	}
}

// Ring members compare the description that each stores with its lease.
func TestRingDescription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		node, _, _ := startPair(t, troupe.Config{Store: db})
		join(t, node, shard.Type[save]{Ring: new(shard.Ring)})
		time.Sleep(5 * time.Second)
		leases, _, err := db.Table(t.Context(), driver.TypeID{Cluster: "bank", Type: "account"})
		check(t, err)
		if len(leases) != 1 {
			t.Fatalf("got %d ring leases; want 1", len(leases))
		}
		const want = "300 shards, ShardOf 4c7341f6, ring by least-movement of group default"
		if got := string(leases[0].Metadata); !strings.Contains(got, string(rune(len(want)))+want) {
			t.Errorf("the lease's metadata is %q; want it to contain %q", got, want)
		}
	})
}

func TestStoredKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		node, _, _ := startPair(t, troupe.Config{Store: db})
		accounts := join(t, node, shard.Type[save]{Remember: true})
		_, err := actor.Ask(t.Context(), accounts.Ref("a/b%"), save{Key: "balance"})
		check(t, err)
		check(t, accounts.SetHome(t.Context(), "7", node.ID().Address))
		time.Sleep(5 * time.Second)
		ring := driver.TypeID{Cluster: "bank", Type: "account"}
		for _, want := range []struct{ shard, key, value string }{
			{"969", "state/a%2Fb%25/balance", "saved"},
			{"969", "remembered/12", "\"a/b%\"\n"},
			{"declaration", "declaration", "1000 shards, ShardOf 5ddf5106"},
			{"homes", "7", "a:1"},
		} {
			got, err := db.Get(t.Context(), ring.Shard(want.shard), want.key)
			if err != nil || !got.Exists() || string(got.Value) != want.value {
				t.Errorf("%+v: got %q, exists %t, error %v", want, got.Value, got.Exists(), err)
			}
		}
	})
}
