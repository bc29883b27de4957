//go:build linux

package main

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// finish itself checks that the balances have each operation once.
func TestEachSideDoesItsWork(t *testing.T) {
	tier.Need(t, tier.Postgres)
	p := plan{url: postgrestest.New(t).URL(), nodes: 2, accounts: 10, warmUp: 1, rate: 25, length: 200 * time.Millisecond, webhookAfter: 2 * outsideTime}
	for _, w := range p.works() {
		for name, start := range map[string]side{"troupe": w.troupe, "peer": w.peer} {
			t.Run(w.name+" "+name, func(t *testing.T) {
				s := p.deploy(w, setting{"distant", time.Millisecond}, name, start)
				defer s.finish()
				got := s.measure()
				if got.median < 1 || got.requests < 1 {
					t.Errorf("result = %+v, want at least one request, and its delay of 1 ms", got)
				}
				if got.median <= 0 || got.postgres <= 0 || got.commits < 1 || got.wal <= 0 {
					t.Errorf("result = %+v, want a latency beyond the pause of %v, CPU time, WAL and at least one commit", got, w.pause)
				}
			})
		}
	}
}
