package bootstrap

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/storage/relay"
	"github.com/troupe-go/troupe/store/driver"
)

// reportSilenceAfter is how long registered members may leave a joining node without an answer.
const reportSilenceAfter = 5 * time.Second

// explainSilence reports registered members of which none answers. It logs that once.
func (e *registration) explainSilence(live []driver.LiveRunner) {
	if len(live) == 0 || e.memberAnswers(live) {
		e.silentSince = time.Now()
		e.n.unreachable.Store(nil)
		return
	}
	if time.Since(e.silentSince) < reportSilenceAfter {
		return
	}
	peer := idOf(live[0].Runner)
	w := &member.Wait{
		What: member.WaitMember, Since: e.silentSince,
		Why: fmt.Sprintf("cannot reach a registered member on port %d", peer.Port),
		On:  []member.Blocker{{Node: peer, Why: e.n.describeLink(peer.Address)}},
		Act: fmt.Sprintf("open that port between the nodes, and let them reach this node at %v, or set Advertise; %s", e.n.Self.Address, relay.Advice),
	}
	if relay.IsAddress(peer.Address) || relay.IsAddress(e.n.Self.Address) {
		w.Why = "a registered member does not answer through the database"
		w.Act = fmt.Sprintf("give all nodes the same secret, or none; if the members have crashed, this node starts a new cluster within %v", registrationTTL+vacantFor)
	}
	if before := e.n.unreachable.Swap(w); before == nil {
		e.n.Log.Warn("cannot join the registered members", slog.String("why", w.String()), slog.String("act", w.Act))
	}
}

func (n *Discovery) describeLink(to member.Address) string {
	if to == n.Self.Address {
		return "advertises the same address as this node"
	}
	for _, l := range n.Endpoint.Stats().Links {
		if l.Peer.Address == to && l.State != "up" && l.LastError != "" {
			return "does not answer: " + l.LastError
		}
	}
	return "does not answer"
}
