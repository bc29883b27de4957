package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

func TestPromisesAreBoundedAndRevokedBeforeTheyAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, tenure := promiseTable{onFirst: func() {}}, driver.Ownership{Epoch: driver.Epoch{Term: 1}}
		promised := func(entity string) bool {
			table.add(promiser{entity: entity, tenure: tenure}, 1, &Reading{Bytes: maxReadingBytes})
			return table.has(entity, "")
		}
		want := func(what string, holds bool) {
			if !holds {
				t.Fatalf("with %d entries of %d bytes, want that %s", len(table.entries), table.bytes, what)
			}
		}
		for i := range maxPromiseBytes / maxReadingBytes {
			promised(fmt.Sprint(i))
		}
		full := len(table.entries)
		want("a full table takes no more", !promised("new"))
		want("recent promises stay", len(table.sweep(0)) == 0)
		idle := table.sweep(0)[tenure]
		for _, p := range idle {
			names := table.beginRevocation(p)
			_, mustRevoke := table.obligations(p)
			want("a change waits for an unfinished revocation", mustRevoke && !promised(p.entity))
			table.endRevocation(p, names)
		}
		time.Sleep(2 * rememberRevoked)
		table.sweep(0)
		want("only revoked promises are forgotten", len(table.entries) == full-maxEvictions)
		want("there is room again", promised("new"))
		table.distrust(tenure)
		want("a distrusted tenure promises nothing new", !promised("newer"))
		table.forgetTenure(tenure)
		want("all bytes are returned", table.bytes == 0)
	})
}

// An entity can load a restored state before its node has noticed the restore.
func TestPromisesOfAnEntityThatHasLoadedAnEarlierState(t *testing.T) {
	table := promiseTable{onFirst: func() {}}
	p, lost := promiser{entity: "shop", tenure: driver.Ownership{Epoch: driver.Epoch{Term: 1}}}, &Reading{View: "tax"}
	table.add(p, 10, lost)
	table.add(p, 5, &Reading{View: "name"})
	if promise, _ := table.covering(p, lost); promise.Seq != 10 {
		t.Errorf("a result of state 10 is promised from state %d on", promise.Seq)
	}

	wantUnproven := func(seq int64, want int) {
		t.Helper()
		if got := table.unprovenRevocations(p, seq); len(got) != want {
			t.Errorf("a change of state %d depends on %q, want %d revocations", seq, got, want)
		}
	}
	names := table.beginRevocation(p)
	table.endRevocation(p, names)
	table.noteChange(p, []string{"*another"}, 11)
	wantUnproven(11, 1)
	table.noteChange(p, names, 12)
	wantUnproven(12, 0)
	wantUnproven(11, 1)
}
