package gossip

import (
	"cmp"
	"math/rand/v2"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/phi"
)

// Config is what a [Machine] needs to know. Only Self, Cluster and Rand are
// required; zero fields have the default beside them.
type Config struct {
	Self       member.ID
	Cluster    string // only nodes that name the same cluster talk to each other
	Roles      []string
	DataCenter string // "default"
	AppVersion string
	Release    string // of Troupe

	Times     Times
	Threshold float64 // suspicion at which a neighbour is unreachable: 8

	MinMembers     int            // members needed before anybody is moved to Up: 1
	MinRoleMembers map[string]int // the same for each role

	// Agree holds the settings that all nodes must agree on, each name once. A
	// joiner and the member that it asks compare those that both have.
	Agree []Setting
	// JoinAnyway joins although they differ, instead of stopping.
	JoinAnyway bool

	// UsesLog says that a verdict log decides removals. Package membership sets it, and then
	// reports what the log allows with [CaughtUp].
	UsesLog bool

	// CheckRelease returns an error if a node of one release must not join a member of another.
	// JoinAnyway does not override it. The default accepts all.
	CheckRelease func(joiner, member string) error

	Rand *rand.Rand // owned by the machine from New on; seed it for a reproducible run
}

// withDefaults fills the zero fields; the caller's value stays as it is.
func (c Config) withDefaults() Config {
	c.DataCenter = cmp.Or(c.DataCenter, "default")
	c.Times = c.Times.WithDefaults()
	c.Threshold = cmp.Or(c.Threshold, 8)
	c.MinMembers = cmp.Or(c.MinMembers, 1)
	if c.CheckRelease == nil {
		c.CheckRelease = func(_, _ string) error { return nil }
	}
	return c
}

// detector gives the settings of the failure detector for one neighbour.
func (c Config) detector() phi.Settings {
	return phi.Settings{
		Threshold:       c.Threshold,
		MaxSamples:      maxSamples,
		MinStdDeviation: c.Times.MinStdDeviation,
		AcceptablePause: c.Times.AcceptablePause,
		FirstEstimate:   c.Times.Heartbeat,
		LongestSilence:  c.Times.longestSilence(),
	}
}
