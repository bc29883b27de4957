package shardlayout

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/store"
)

func TestRead(t *testing.T) {
	ring := store.Ring{Cluster: "c", Type: "t"}
	for _, c := range []struct {
		stored string
		want   Record
		err    error
	}{
		{"", Record{}, nil},
		{"6 shards, ShardOf 00c0ffee", Record{6, 0xc0ffee}, nil},
		{"6 shards", Record{}, ErrLayout},
		{"0 shards, ShardOf 00000000", Record{}, ErrLayout},
	} {
		db := store.NewMemory()
		if c.stored != "" {
			tenure := store.Tenure{Shard: ring.Shard("declaration"), Epoch: store.Epoch{Term: 1}}
			if _, err := db.Put(t.Context(), tenure, "declaration", 0, []byte(c.stored)); err != nil {
				t.Fatal(err)
			}
		}
		got, err := Read(t.Context(), db, ring)
		if got != c.want || !errors.Is(err, c.err) || got.Shards > 0 && got.String() != c.stored {
			t.Errorf("Read of %q = %v, %v; want %v, %v", c.stored, got, err, c.want, c.err)
		}
	}
}
