package custody

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

const (
	// Custodians is how many nodes get a leaving node's messages. The copies are not renewed after a
	// crash, so the messages survive any two.
	Custodians = 3
	// offerWait is how long a member may take to answer before further ones are asked. It may not have
	// joined the type.
	offerWait = 200 * time.Millisecond
	pollEvery = 2 * time.Millisecond
)

// Candidates returns the reachable members that are staying, youngest first, because those leave
// last in a rolling restart.
func Candidates(v *member.View) (nodes []member.ID) {
	if v == nil {
		return nil
	}
	members := slices.Clone(v.Members)
	sorting.Stable(members, func(a, b member.Member) int { return cmp.Compare(b.UpNumber, a.UpNumber) })
	for _, m := range members {
		if m.ID != v.Self && m.Status == member.Up && m.DataCenter == v.DataCenter && v.Reachable(m.ID) {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

// Leave stops the adoption of messages, because the node's routes are about to be emptied. It reports
// whether the custodian has custodies to pass on.
func (k *Custodian) Leave() (hasCustodies bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.statuses = map[statusKey]status{}
	for _, c := range k.custodies {
		hasCustodies = hasCustodies || c.state == stateStandby || c.state == stateActing
	}
	return hasCustodies
}

// FindCustodians returns the line for this node's messages. It is empty if no member has agreed in
// time. Leave must have been called.
func (k *Custodian) FindCustodians(ctx context.Context) (line []member.ID) {
	candidates, asked := Candidates(k.Routes.View()), 0
	for began := time.Now(); ; {
		waves := 1 + int(time.Since(began)/offerWait)
		for ; asked < min(len(candidates), Custodians*waves); asked++ {
			k.send(candidates[asked], record(envelope.KindOffer, 0, k.Self), nil)
		}
		line = k.having(candidates[:asked], k.Self, willing)
		allHaveAnswered := len(line)+len(k.having(candidates[:asked], k.Self, refused)) == len(candidates)
		isEnough := len(line) >= Custodians || len(line) > 0 && waves > 1 && asked == len(candidates) || len(line) > 0 && waves > 2
		if isEnough || allHaveAnswered || !wake.Sleep(ctx, pollEvery) {
			return line[:min(len(line), Custodians)]
		}
	}
}

// having returns the nodes whose last statement about a custody is one of those given.
func (k *Custodian) having(nodes []member.ID, name member.ID, statements ...status) []member.ID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(node member.ID) bool {
		return !slices.Contains(statements, k.statuses[statusKey{node, name}])
	})
}

// Transfer copies this node's holdings to the line, together with the custodies that it has. It
// reports whether a custodian has taken them. The caller still has to refund or drop own.
func (k *Custodian) Transfer(ctx context.Context, line []member.ID, own []message.Holding) (isHeld bool) {
	acting := k.copyCustodies(line, own)
	for {
		holders := k.having(line, k.Self, holding, done)
		allHaveAnswered := len(holders)+len(k.having(line, k.Self, refused)) == len(line)
		if allHaveAnswered || !wake.Sleep(ctx, pollEvery) {
			isHeld = len(holders) > 0
			break
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range acting {
		if isHeld && !c.isOver() {
			c.followers = union(c.followers, line) // they pass the news on
			k.end(c, stateDone, time.Now())
		}
	}
	return isHeld
}

// copyCustodies sends the records of a transfer, and returns the custodies in which this node acts.
// Those become a part of its own. One in which it stands by keeps its name, and gets a longer line.
func (k *Custodian) copyCustodies(line []member.ID, own []message.Holding) (acting []*custody) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.custodies { // in any order
		var holdings []message.Holding
		for _, h := range c.holdings {
			holdings = append(holdings, h.Holding)
		}
		switch c.state {
		case stateActing:
			own, acting = append(own, holdings...), append(acting, c)
		case stateStandby:
			longer := union(c.line, line)
			k.copy(c.name, holdings, longer, longer[len(c.line):])
		case stateReceiving, stateRefused, stateDone:
		}
	}
	k.copy(k.Self, own, line, line)
	return acting
}

func (k *Custodian) copy(name member.ID, holdings []message.Holding, line, to []member.ID) {
	for _, node := range to {
		for i := range holdings {
			h := &holdings[i]
			for j := range h.Items {
				item := &h.Items[j]
				k.send(node, appendItem(record(envelope.KindEntrusted, item.Token, name), h, item), item.Payload)
			}
		}
		k.send(node, appendLine(record(envelope.KindSeal, 0, name), line), nil)
	}
}
