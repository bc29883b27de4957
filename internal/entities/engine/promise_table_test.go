package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/store"
)

func TestPromisesAreBoundedAndRevokedBeforeTheyAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, tenure := promiseTable{onFirst: func() {}}, store.Tenure{Epoch: store.Epoch{Term: 1}}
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
