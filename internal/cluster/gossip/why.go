package gossip

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

// joinWaits explains what keeps this node from becoming a member.
func joinWaits(now time.Time, j *joiner) []member.Wait {
	switch j.phase {
	case asking:
		return []member.Wait{offerWait(now, j)}
	case waiting:
		return []member.Wait{welcomeWait(j)}
	default:
		return nil
	}
}

// welcomeWait is the wait of a node that has found its cluster.
func welcomeWait(j *joiner) member.Wait {
	on := member.Blocker{Node: member.ID{Address: j.target.address}, Why: "has not let this node in yet"}
	w := member.Wait{What: member.WaitJoin, Why: "this node has found a member and asks it to let it in", Until: j.phaseEndAt}
	if j.target.closing {
		w.Why, w.Until = "the cluster is shutting down as a whole, and refuses joins", time.Time{}
		w.Act = "stop this node, and start it with the others once they have ended"
		on.Why = "says so"
	}
	w.On = []member.Blocker{on}
	return w
}

// offerWait is the wait of a node that looks for its cluster.
func offerWait(now time.Time, j *joiner) member.Wait {
	c := j.contacts
	w := member.Wait{What: member.WaitJoin, Why: "this node asks its seeds for a cluster", Until: j.giveUpAt}
	for _, s := range c.seeds {
		w.On = append(w.On, member.Blocker{Node: member.ID{Address: s.Address}, Why: s.answer()})
	}
	switch {
	case slices.ContainsFunc(c.seeds, func(s seed) bool { return s.declined != "" }):
		w.Why = "an earlier process at this address is still a member, and the members that answer cannot remove it"
		w.Act = "if no member of its data center runs, not even an unlisted one, down it with `troupe down --force` at a running member"
	case c.translated:
		w.Why += "; the first seed leads to a node through a load balancer or a translated address, so no cluster is bootstrapped through it"
		w.Act = "list the address that one node advertises as the first seed of all nodes, or set Config.Store"
	case c.firstSeed && len(j.former.up) > 0, c.abstains && c.rules.required > 0:
		w.Why += "; it has lost the members of its cluster, and will not bootstrap another while they may run"
		w.Act = "bring them back, or restart this node if they have all stopped"
	case c.firstSeed && c.anyLocked(now):
		w.Why += "; as the first seed, it will not bootstrap while the handshake with another seed fails"
		w.Act = "give all seeds the same security of links, or stop those that differ; " +
			"behind a sidecar or proxy that accepts connections for absent nodes, set NoCrashDetection on all nodes: " +
			"see \"Service meshes\" in docs/operations/deployment.md"
	case c.awaitsJoiner():
		w.Why += "; the first seed's name leads to it through an address that it does not advertise, and may lead every node to itself, " +
			"so it bootstraps only once another node has asked it"
		w.Act = "start another node, or list the address that the first seed advertises"
	case c.firstSeed:
		w.Why += "; as the first seed, it bootstraps one if there is none"
		w.Until = j.phaseEndAt
	case c.mode == byDiscovery && c.rules.required == 0:
		w.Why = "this node looks for members in the store, and may bootstrap the cluster when the store has had none for a while: " +
			"about 20 s after all nodes have ended, or 1 s if their addresses refuse connections"
		w.Act = "if it lasts, see in this node's log what the store answers, and in that of the nodes below why they do not let it in"
	case c.rules.unanimous && c.rules.selfUnlisted:
		w.Why += fmt.Sprintf("; it cannot bootstrap one, because discovery does not list its address %v", j.cfg.Self.Address)
		w.Act = "check the selector, and advertise the address by which this node is listed"
	case c.rules.unanimous:
		w.Why += fmt.Sprintf("; one is bootstrapped when all listed nodes, and at least %d, agree that there is none", c.rules.required)
		w.Act = "repair the nodes that do not answer, or delete them if they have stopped"
	case c.mode == byDiscovery:
		w.Why += fmt.Sprintf("; the one with the lowest address bootstraps one if %d agree that there is none", c.rules.required)
		w.Act = "start as many nodes as must agree, or see why they do not answer each other"
	default:
		w.Act = "start a seed that is a member or may bootstrap a cluster, or name others"
	}
	return w
}

// answer describes what a seed said last.
func (s seed) answer() string {
	switch {
	case s.refusal != "":
		return "refuses: " + s.refusal
	case s.declined != "":
		return fmt.Sprintf("cannot admit this node: %.500s", s.declined)
	case s.nackedAt.IsZero():
		return "has not answered"
	case s.choice.IsZero():
		return "answers that it is not a member either"
	default:
		return fmt.Sprintf("answers that it is not a member either, and would let %v bootstrap a cluster", s.choice)
	}
}

// upWaits explains what keeps members from becoming Up.
func upWaits(cfg *Config, s Summary, onProbation func(member.Member) bool) []member.Wait {
	const shown = 5
	var joining []string
	for _, m := range localMembers(s.Perspective, member.Joining, member.WeaklyUp) {
		joining = append(joining, fmt.Sprintf("%v is %v", m.Address, m.Status))
	}
	if len(joining) == 0 {
		return nil
	}
	w := member.Wait{What: member.WaitJoin}
	switch missing := unmetMinimums(cfg, s.Perspective); {
	case member.ShuttingDown(s.Members):
		w.Why, w.Act = "no member becomes Up while the whole cluster shuts down", "restart the whole cluster"
	case len(missing) > 0:
		w.Why, w.Act = strings.Join(missing, "; "), "start more nodes"
	case s.leader.IsZero():
		w.Why = "no leader: no eligible member is reachable"
	case slices.ContainsFunc(localMembers(s.Perspective, member.Joining, member.WeaklyUp), onProbation):
		w.Why = fmt.Sprintf("new members have crashed lately, so each must first show that it runs, for up to %v", 2*cfg.Times.AcceptablePause)
		w.Act = "repair the process that crashes"
	case len(s.blocking) > 0:
		w.Why = fmt.Sprintf("the leader %v moves them up once all agree: see convergence", s.leader.Address)
		w.On = []member.Blocker{{Node: s.leader, Why: "leads"}}
	default:
		w.Why = fmt.Sprintf("the leader %v moves them up at its next tick", s.leader.Address)
		w.On = []member.Blocker{{Node: s.leader, Why: "leads"}}
	}
	w.Why = printable.List(joining, shown) + ": " + w.Why
	return []member.Wait{w}
}
