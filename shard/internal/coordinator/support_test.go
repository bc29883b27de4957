package coordinator

import (
	"fmt"
	"maps"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// Describe gives the whole state in words, for logs and tests: a line for the
// reign, one for each region, and one for each shard that waits.
func (c *Core) Describe() string {
	if c.reign == nil {
		return "not the coordinator\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "term %d, %d shards", c.reign.term, len(c.reign.state.homes))
	if !c.reign.surveyed {
		b.WriteString(", still asking")
	}
	b.WriteByte('\n')
	for _, r := range c.reign.state.Regions() {
		fmt.Fprintf(&b, "region %s: %s\n", r.ID, strings.Join(r.Shards, " "))
	}
	for _, s := range c.reign.sorted() {
		for _, w := range c.Why(s.name) {
			fmt.Fprintf(&b, "shard %s waits for %s\n", s.name, w)
		}
	}
	return b.String()
}

// Proxies, in order.
func (s *State) Proxies() []member.ID {
	return sorting.Collect(maps.Keys(s.proxies), member.ID.Compare)
}
