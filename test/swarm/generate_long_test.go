package swarm

import (
	"slices"
	"strings"
	"time"
)

// long is the mode in which some faults outlast the library's timeouts and limits of attempts.
const long = "long"

// longFaults lists the faults that can last. Those that have more variants appear more often.
var longFaults = strings.Fields(`partition partition isolation isolation isolation split split split split freeze freeze oneWay absence outage nodeOutage
	codecOutage slowStore lostReply callbacks callbacks callbacks callbacks callbacks callbacks`)

const (
	outlastsDowning  = 35 * time.Second // a decision with its margin, and also a leave, a call and a projection's batch
	outlastsAttempts = 75 * time.Second // all ten of a message, and also a handoff and a silent connection
)

// longDuration returns a time beyond one of the groups of the library's limits. The longer groups are
// rarer, because an idle cluster also costs CPU time.
func (p *plan) longDuration() time.Duration {
	var limit time.Duration
	switch n := p.random.IntN(40); {
	case n < 14 || p.on[large]:
		limit = outlastsDowning
	case n < 34:
		limit = outlastsAttempts
	case n < 38:
		limit = 2 * time.Minute // passivation, and the outbox for a silent peer
	case n < 39:
		limit = 5 * time.Minute // the redelivery of replies
	default:
		limit = 15 * time.Minute // a task's attempt, the record of a downing and a rollout
	}
	return limit + p.upTo(20*time.Second)
}

// addLongFaults adds one or two long faults, but none of a kind that a flag has turned off. A short fault
// may strike during each, since a node must also be able to leave, crash or start then.
func (p *plan) addLongFaults(force map[string]bool) {
	kinds := slices.DeleteFunc(slices.Clone(longFaults), func(kind string) bool {
		on, isForced := force[kind]
		return isForced && !on || kind == "codecOutage" && !p.on["cipher"]
	})
	for range min(len(kinds), pick(p.random, 1, 1, 2)) {
		s := fault{at: p.upTo(loadDuration * 2 / 3), lasts: p.longDuration(), kind: pick(p.random, kinds...), n: p.random.IntN(1000)}
		if s.kind == "split" { // a single node would be evicted before the resolver decides
			p.nodes = max(p.nodes, 4)
		}
		s.node = p.random.IntN(p.nodes)
		p.on[s.kind] = true
		p.faults = append(p.faults, s)
		if p.oneIn(2) {
			kind := pick(p.random, p.enabled(allFaults)...)
			p.faults = append(p.faults, fault{s.at + p.upTo(s.lasts), p.upTo(8 * time.Second), kind, p.random.IntN(p.nodes), p.random.IntN(1000)})
		}
	}
}

// faultsEnd returns the planned end of the last fault, or of the load if that is later.
func (p *plan) faultsEnd() time.Duration {
	end := loadDuration
	for _, s := range p.faults {
		end = max(end, s.at+s.lasts)
	}
	return end
}
