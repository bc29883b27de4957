package builds

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

func TestTheCatalogIsBoundedAndKeepsTheCurrentBuilds(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	old, stopped := member.NewUID(now, 1<<63), member.NewUID(now.Add(time.Second), 1<<63)
	live := Live{old: true}
	c := Catalog{}.with(start{node: old, id: "running", at: now}, live)
	c = c.with(start{node: stopped, id: "other", service: Service{Name: "other"}, at: now}, live)
	for i := range 3 * maxBuilds {
		now = now.Add(time.Second)
		c = c.with(start{node: member.NewUID(now, 0), id: fmt.Sprint(i), at: now}, live)
	}
	for range 3 * maxNodes {
		now = now.Add(time.Second)
		c = c.with(start{node: member.NewUID(now, 0), id: "crashing", at: now}, live)
	}
	running, _ := c.Find("running")
	other, hasOther := c.Find("other")
	crashing, _ := c.Find("crashing")
	if len(c.Entries) != maxBuilds || !running.RunsOn(live) || !hasOther || len(other.Nodes) > 0 || len(crashing.Nodes) != maxNodes {
		t.Errorf("%d entries, with %+v, %+v and %d crashed nodes; want %d, both current builds and %d nodes",
			len(c.Entries), running, other, len(crashing.Nodes), maxBuilds, maxNodes)
	}
}

func TestACorrectionWithdrawsOnlyItsOwnStart(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	var c Catalog
	for _, s := range []start{
		{node: 1, id: "earlier"},
		{node: 2, id: "earlier"},
		{node: 2, id: "part", isCorrection: true},
		{node: 2, id: "part", isCorrection: true}, // the reply was lost
		{node: 2, id: "whole", isCorrection: true},
	} {
		s.at = now
		c = c.with(s, Live{1: true, 2: true})
	}
	if len(c.Entries) != 2 || !c.IsRollback("earlier", c.Entries[1]) || c.Entries[0].RunsOn(Live{2: true}) {
		t.Errorf("the entries are %+v, want the earlier build without node 2, and then the whole one", c.Entries)
	}
}

// FuzzStoredBuild compares any stored text with a real build, in both directions.
func FuzzStoredBuild(f *testing.F) {
	const seed = `{"types":{"t":{"entity":"t","storage":"stored","states":{"state":{"":"cbor struct",".a":"int64"}},"holders":["state state "]}}}`
	f.Add(seed)
	f.Add(`{"types":{"t":{"states":{"state":{"x":"bool",".":""}}}},"projections":{"p":{}}}`)
	f.Add(`null`)
	stored := func(text string) *Build {
		var data bytes.Buffer
		w := zlib.NewWriter(&data)
		_, _ = w.Write([]byte(text))
		_ = w.Close()
		return decode(data.Bytes())
	}
	own := stored(seed)
	f.Fuzz(func(t *testing.T, text string) {
		b := stored(text)
		if b == nil {
			return
		}
		own.Changes(b, false)
		own.Obstacles(b)
		if changes := b.Changes(b, false); len(changes) > 0 && text == seed {
			t.Errorf("a build differs from itself: %+v", changes)
		}
	})
}
