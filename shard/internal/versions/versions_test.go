package versions_test

import (
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

func TestLowestVersionForAShard(t *testing.T) {
	// The members are listed oldest first, and a star marks the last host.
	for _, c := range []struct{ name, members, afterLeave, afterCrash string }{
		{"upgrade, old host", "1 *1 2", "1", "1"},
		{"upgrade, new host", "1 *2 2", "2", "2"},
		{"rollback, or a restarted old node", "1 *2 2 1", "1", "2"},
		{"the last host is the youngest", "2 1 *2", "2", "2"},
		{"the only canary", "1 1 *2", "1", "1"},
		{"next deployment", "1 *2 3", "2", "2"},
		{"three versions", "9 10 *11 9", "9", "10"},
	} {
		var last member.Member
		var hosts []member.Member
		for i, text := range strings.Fields(c.members) {
			version, isLast := strings.CutPrefix(text, "*")
			m := member.Member{UpNumber: i + 1, AppVersion: version}
			if isLast {
				last = m
			} else {
				hosts = append(hosts, m)
			}
		}
		left, crashed := versions.Lowest(last, true, hosts), versions.Lowest(last, false, hosts)
		if left != c.afterLeave || crashed != c.afterCrash {
			t.Errorf("%+v: got %s after a leave and %s after a crash", c, left, crashed)
		}
	}
}
