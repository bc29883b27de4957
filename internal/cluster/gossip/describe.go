package gossip

import (
	"fmt"
	"strings"
)

func describeJoin(j *joiner) string {
	switch j.phase {
	case asking:
		return fmt.Sprintf("%v asks the seeds %v for cluster %q\n", j.cfg.Self, j.contacts.addresses(), j.cfg.Cluster)
	case waiting:
		return fmt.Sprintf("%v waits for a welcome to cluster %q by %v\n", j.cfg.Self, j.cfg.Cluster, j.target.address)
	default:
		return fmt.Sprintf("%v was not told to join\n", j.cfg.Self)
	}
}

// Describe lists the members, what is said against them and who holds up
// convergence.
func (s Summary) Describe() string {
	var b strings.Builder
	for _, m := range s.Members {
		fmt.Fprintf(&b, "  %v %v", m.ID, m.Status)
		if m.ID == s.leader {
			b.WriteString(", leader")
		}
		if !s.SeenBy(m.ID) {
			b.WriteString(", has not seen this version")
		}
		for _, r := range s.Table.rows {
			if j, ok := r.find(m.ID); ok && r.records[j].status != Reachable {
				fmt.Fprintf(&b, ", %v says %v", r.observer, r.records[j].status)
			}
		}
		if ids(s.blocking).has(m.ID) {
			b.WriteString(": blocks convergence")
		}
		b.WriteByte('\n')
	}
	return b.String()
}
