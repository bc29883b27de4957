package observe

import "github.com/troupe-go/troupe/internal/basics/member"

// Components has the reports of a node's optional components for the admin routes and the metrics. A component
// registers its report when it starts.
type Components struct {
	Singletons Reporters                          // what each singleton that the node has joined waits for
	Topics     Registry[func() map[string]uint64] // has at most one entry; see TopicDrops
	Replicas   Registry[Replica]                  // has at most one entry; see Replica
}

// TopicDrops counts the messages of topics that the node has dropped, by reason: "no_subscribers",
// "slow_subscriber", "not_sent" or "invalid".
func (c *Components) TopicDrops() map[string]uint64 {
	if sources := c.Topics.Sources(); len(sources) > 0 {
		return sources[0]()
	}
	return nil
}

// WaitProjection is the kind of the entries about a projection that is failing, paused or behind.
const WaitProjection member.WaitKind = "projection"
