package bootstrap

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store/driver"
)

func sameMode(a, b member.Address) bool { return relay.IsAddress(a) == relay.IsAddress(b) }

// modeConflict returns why a node cannot link to the registered members, or "". Only a row that
// was refreshed between two reads counts, because another may be left from a crash.
func modeConflict(self member.Address, before, live []driver.LiveRunner) string {
	i := slices.IndexFunc(live, func(r driver.LiveRunner) bool {
		refreshed := slices.ContainsFunc(before, func(b driver.LiveRunner) bool { return b.Runner == r.Runner && b.Left < r.Left })
		return refreshed && !sameMode(self, idOf(r.Runner).Address)
	})
	const change = "to change the mode, stop all nodes first"
	switch {
	case i < 0:
		return ""
	case relay.IsAddress(self):
		return fmt.Sprintf("this node links through the database, but member %s uses direct links: leave out -links store (transport.Relay); %s", live[i].Address, change)
	default:
		return fmt.Sprintf("this node uses direct links, but member %s links through the database: set -links store (transport.Relay); %s", live[i].Address, change)
	}
}
