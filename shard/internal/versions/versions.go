// Package versions has the rule that keeps shards away from older code, which would erase fields that
// it does not know and hold up the runs of newer workflows. The coordinator and the ring share it.
package versions

import (
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
)

// Lowest returns the lowest application version that may host a shard next. last is the shard's last
// host, and isPlanned reports whether it gives up the shard on purpose. hosts are the members that can
// take the shard. If there are any, at least one of them has the returned version or a higher one.
//
// The result is normally the version of the last host. A deployment starts nodes of the version that it
// wants, and makes others leave. A planned move may therefore go down to the version of the youngest
// member, which lets a rollback proceed. A crash says nothing about a deployment, so it never does.
func Lowest(last member.Member, isPlanned bool, hosts []member.Member) string {
	youngest, highest := last, ""
	for i, m := range hosts {
		if m.CompareAge(youngest) > 0 {
			youngest = m
		}
		if i == 0 || Less(highest, m.AppVersion) {
			highest = m.AppVersion
		}
	}
	switch {
	case isPlanned && Less(youngest.AppVersion, last.AppVersion):
		return youngest.AppVersion
	case Less(highest, last.AppVersion):
		return highest
	}
	return last.AppVersion
}

// Less reports whether version a is lower than version b.
func Less(a, b string) bool {
	if a == b {
		return false
	}
	x, _ := placement.ParseVersion(a) // a node does not start with an invalid one
	y, _ := placement.ParseVersion(b)
	return x.Compare(y) < 0
}
