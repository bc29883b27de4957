package shardlayout

import (
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestRead(t *testing.T) {
	ring := driver.TypeID{Cluster: "c", Type: "t"}
	for _, c := range []struct {
		stored string
		want   Record
		err    error
	}{
		{"", Record{}, nil},
		{"6 shards, ShardOf 00c0ffee", Record{Shards: 6, Fingerprint: 0xc0ffee}, nil},
		{"6 shards, changing to 9, ShardOf 00000000", Record{Shards: 6, Next: 9}, nil},
		{"9 shards, reshard 1", Record{Shards: 9, Generation: 1, AnyFunction: true}, nil},
		{"9 shards, reshard 1, ShardOf 00c0ffee", Record{Shards: 9, Generation: 1, Fingerprint: 0xc0ffee}, nil},
		{"9 shards, reshard 1, of a later release", Record{}, ErrLayout},
		{"6 shards", Record{}, ErrLayout},
		{"0 shards, ShardOf 00000000", Record{}, ErrLayout},
	} {
		db := store.NewMemory()
		if c.stored != "" {
			tenure := driver.Ownership{Shard: ring.Shard("declaration"), Epoch: driver.Epoch{Term: 1}}
			if _, err := db.Put(t.Context(), tenure, "declaration", 0, []byte(c.stored)); err != nil {
				t.Fatal(err)
			}
		}
		got, _, err := Read(t.Context(), db, ring)
		if got != c.want || !errors.Is(err, c.err) || got.Shards > 0 && got.String() != c.stored {
			t.Errorf("Read of %q = %v, %v; want %v, %v", c.stored, got, err, c.want, c.err)
		}
	}
}

// Releases up to 0.4.0 must read a record if, and only if, the type was never changed.
func FuzzParse(f *testing.F) {
	f.Add("6 shards, ShardOf 00c0ffee")
	f.Add("6 shards, changing to 9, ShardOf 00c0ffee")
	f.Add("9 shards, reshard 2, changing to 4")
	f.Add("9 shards, reshard 1, ShardOf 00c0ffee")
	f.Add("9 shards, reshard -1")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := Parse(text)
		if err != nil {
			return
		}
		var old Record
		_, oldErr := fmt.Sscanf(text, "%d shards, ShardOf %08x", &old.Shards, &old.Fingerprint)
		if unchanged := r.Generation == 0 && r.Next == 0; r.String() != text || unchanged != (oldErr == nil) || unchanged && r != old {
			t.Errorf("Parse(%q) = %#v; 0.4.0 reads %#v, %v", text, r, old, oldErr)
		}
	})
}

func TestCutOfTheMostShardsIsWrittenOnce(t *testing.T) {
	db, ring, old := store.NewMemory(), driver.TypeID{Cluster: "c", Type: "t"}, Record{Shards: MaxShards}
	last := []driver.Offset{{Shard: "singleton", Head: 1}, {Shard: fmt.Sprint(MaxShards - 1), Head: 1}}
	for n := -MaxShards; n < cutPage-MaxShards; n++ { // the longest page
		last = append(last, driver.Offset{Shard: fmt.Sprint(n), Head: 1 << 62})
	}
	var cuts Cuts
	err := errors.Join(
		WriteCut(t.Context(), db, ring, old, last),
		cuts.Update(t.Context(), db, ring),
		WriteCut(t.Context(), db, ring, old, []driver.Offset{{Shard: "0", Head: 5}}), // of a late command
		WriteCut(t.Context(), db, ring, Record{Shards: 2, Generation: 1}, []driver.Offset{{Shard: "1", Head: 7}, {Shard: "5", Head: 1}}),
		cuts.Update(t.Context(), db, ring),
	)
	if err != nil || len(cuts.All) != 2 {
		t.Fatalf("%d cuts, %v; want 2", len(cuts.All), err)
	}
	var fresh Cuts
	if err := fresh.Update(t.Context(), db, ring); err != nil || len(fresh.All[0]) != cutPage+1 || fmt.Sprint(cuts.All[1]) != "map[1:7]" {
		t.Errorf("the first cut has %d shards, and the second is %v; %v", len(fresh.All[0]), cuts.All[1], err)
	}
}

func FuzzCutPage(f *testing.F) {
	f.Add("000001/000", []byte(`{"-1":3}`))
	f.Add("000001/000", []byte(`null`))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		var cuts Cuts
		if err := cuts.add(driver.Entry{Key: key, Value: value}); err == nil && (len(cuts.All) != 1 || cuts.All[0] == nil) {
			t.Errorf("page %q, %q gives %v", key, value, cuts.All)
		}
	})
}
