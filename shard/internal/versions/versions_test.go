package versions_test

import (
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/versions"
)

func TestLowestVersionForAShard(t *testing.T) {
	// The members are listed oldest first, and a star marks the last host. 2/b is revision 2 of template b.
	expand := strings.NewReplacer("/", member.RevisionInfix).Replace
	for _, c := range []struct{ name, members, afterLeave, afterCrash string }{
		{"upgrade, old host", "1 *1 2", "1", "1"},
		{"upgrade, new host", "1 *2 2", "2", "2"},
		{"a restarted old node", "1 *2 2 1", "2", "2"},
		{"rollback", "*2 2 1 1", "1", "1"},
		{"old pods of an autoscaler", "*2/b 2/b 1/a 1/a", "2/b", "2/b"},
		{"a rollout is being undone", "1/a 2/b *3/a 3/a", "3/a", "3/a"},
		{"a rollout was undone", "1/a *3/a 3/a", "1/a", "1/a"},
		{"the last host is the youngest", "2 1 *2", "2", "2"},
		{"the only canary", "1 1 *2", "1", "1"},
		{"next deployment", "1 *2 3", "2", "2"},
		{"three versions", "9 10 *11 9", "10", "10"},
	} {
		var last member.Member
		var hosts []member.Member
		for i, text := range strings.Fields(c.members) {
			version, isLast := strings.CutPrefix(text, "*")
			m := member.Member{UpNumber: i + 1, AppVersion: expand(version)}
			m.UID = int64(i + 1)
			if isLast {
				last = m
			} else {
				hosts = append(hosts, m)
			}
		}
		left, crashed := versions.Lowest(last, true, hosts), versions.Lowest(last, false, hosts)
		if left != expand(c.afterLeave) || crashed != expand(c.afterCrash) {
			t.Errorf("%+v: got %s after a leave and %s after a crash", c, left, crashed)
		}
	}
}
