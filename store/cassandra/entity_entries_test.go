package cassandra

import (
	"cmp"
	"testing"

	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
)

func FuzzEntryColumn(f *testing.F) {
	f.Add("a", "z", "a\x00", "b c")
	f.Add("\xff ", "é", "\xff ", "61 e")
	f.Fuzz(func(t *testing.T, key, entity, otherKey, otherEntity string) {
		_, _, _ = hint.SplitEntry(otherEntity)
		text := hint.JoinEntry(key, entity)
		gotKey, gotEntity, err := hint.SplitEntry(text)
		if gotKey != key || gotEntity != entity || err != nil {
			t.Errorf("splitEntry(%q) = %q, %q, %v; want %q, %q", text, gotKey, gotEntity, err, key, entity)
		}
		other := hint.JoinEntry(otherKey, otherEntity)
		want := cmp.Or(cmp.Compare(key, otherKey), cmp.Compare(entity, otherEntity))
		if got := cmp.Compare(text, other); got != want {
			t.Errorf("Compare(%q, %q) = %d, want %d", text, other, got, want)
		}
	})
}

func TestWornIndexGenerations(t *testing.T) {
	for _, tt := range []struct {
		class            string
		live, tombstones int
		want             bool
	}{
		{hint.RecentClass, 10, 600, true},
		{hint.RecentClass, 1_000_000, 4000, false},
		{hint.RecentClass, 1_000_000, 4200, true},
		{hint.LastingClass, 10_000, 9000, false},
		{hint.LastingClass, 10_000, 11_000, true},
		{hint.ReadyClass, 10_000, 11_000, false},
	} {
		g, c := hint.Generation{Added: tt.live + tt.tombstones, Deleted: tt.tombstones}, hint.Class{Name: tt.class}
		if got := g.NeedsCount(c) && tt.live <= g.WornAt(c); got != tt.want {
			t.Errorf("%+v: worn = %v", tt, got)
		}
	}
}
