package custody

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

const (
	// Custodians is how many nodes get a leaving node's messages. The copies are not renewed after a
	// crash, so the messages survive any two.
	Custodians = 3
	// maxPresumed is how many nodes get them if none has answered. Some of those may lack the type.
	maxPresumed = 3 * Custodians
	// offerWait is how long a member may take to answer before further ones are asked.
	offerWait = 200 * time.Millisecond
	// askedPerLack is how many more are asked for each that lacks the type, because most members of a large cluster may lack it.
	askedPerLack = 2
	// jitter is how much later than the first answer those of equally distant members may arrive.
	jitter    = 50 * time.Millisecond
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
	k.answers = map[member.ID]state{}
	for _, c := range k.custodies {
		hasCustodies = hasCustodies || c.state.isHolding()
	}
	return hasCustodies
}

// FindCustodians returns the line for this node's messages. It is empty if each member has refused
// or lacks the type. Leave must have been called.
func (k *Custodian) FindCustodians(ctx context.Context) (line []member.ID) {
	candidates, asked := Candidates(k.Routes.View()), 0
	began := time.Now()
	for unansweredUntil := began; ; {
		waves := 1 + int(time.Since(began)/offerWait)
		due := Custodians*waves + askedPerLack*countLacking(k.Routes.View(), k.Links, candidates[:asked])
		for ; asked < min(len(candidates), due); asked++ {
			k.send(candidates[asked], record(envelope.KindOffer, 0, k.Self), nil)
		}
		line = k.having(candidates[:asked], receiving)
		allHaveAnswered := len(line)+len(k.having(candidates[:asked], withdrawn)) == len(candidates)
		if len(line) == 0 {
			unansweredUntil = time.Now()
		}
		othersAreLate := time.Since(unansweredUntil) >= jitter && (waves > 1 && asked == len(candidates) || waves > 2)
		isEnough := len(line) >= Custodians || len(line) > 0 && othersAreLate
		if isEnough || allHaveAnswered || !wake.Sleep(ctx, pollEvery) {
			break
		}
	}
	if len(line) == 0 {
		return k.presumeAgreement(candidates[:asked])
	}
	return line[:min(len(line), Custodians)]
}

func countLacking(view *member.View, links *channel.Set, nodes []member.ID) (n int) {
	for _, node := range nodes {
		if lacksType(view, links, node) {
			n++
		}
	}
	return n
}

// presumeAgreement returns the nodes that have not refused this node's offer, and may have the type. Their
// answers may only be slow, and a transfer that arrives counts without a confirmation. Without one, this
// node's messages would be lost, and its standbys would repeat those that it has sent as a custodian.
func (k *Custodian) presumeAgreement(asked []member.ID) (line []member.ID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, node := range asked {
		mayAgree := k.answers[node] != withdrawn && !lacksType(k.Routes.View(), k.Links, node)
		if mayAgree && len(line) < maxPresumed {
			k.answers[node] = receiving
			line = append(line, node)
		}
	}
	return line
}

// having returns the nodes whose last answer about this node's custody is one of the given states.
func (k *Custodian) having(nodes []member.ID, states ...state) []member.ID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(node member.ID) bool { return !slices.Contains(states, k.answers[node]) })
}

// Transfer copies this node's holdings to the line, together with the custodies that it has. It
// reports whether a custodian has taken them. ctx must have a deadline. The caller still has to refund or drop own.
func (k *Custodian) Transfer(ctx context.Context, line []member.ID, own []message.Holding) (isHeld bool) {
	deadline, _ := ctx.Deadline()
	passedOn := k.copyCustodies(line, own, max(0, time.Until(deadline)))
	for {
		isHeld = len(k.having(line, standby, acting, settled, replaced, inherited)) > 0
		allHaveAnswered := len(k.having(line, receiving)) == 0
		if allHaveAnswered || !wake.Sleep(ctx, pollEvery) {
			break
		}
	}
	if isHeld {
		k.endAll(passedOn)
	}
	for _, node := range line { // the copies of other custodies follow the Seal
		k.Links.Link(node).Flush(ctx, func(time.Duration) bool { return false })
	}
	return isHeld
}

func (k *Custodian) endAll(passedOn map[*custody]state) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for c, last := range passedOn { // in any order
		if c.state.isHolding() {
			k.end(c, last, time.Now())
		}
	}
}

// copyCustodies sends the records of a transfer. It returns this node's custodies, each with the state in
// which it ends here if the transfer succeeds. One in which this node acts becomes a part of its own. One
// in which it stands by keeps its name, and gets a longer line.
func (k *Custodian) copyCustodies(line []member.ID, own []message.Holding, timeLeft time.Duration) (passedOn map[*custody]state) {
	k.mu.Lock()
	defer k.mu.Unlock()
	passedOn = map[*custody]state{}
	ownTerms := terms{line: line, sendsFor: timeLeft}
	for _, c := range k.custodies { // in any order
		if c.state == acting {
			own, ownTerms.replaces = append(own, c.plainHoldings()...), append(ownTerms.replaces, c.name)
			ownTerms.formerLine = union(ownTerms.formerLine, c.line)
			c.line, passedOn[c] = union(c.line, line), replaced
		}
	}
	k.copy(k.Self, own, ownTerms, line) // these go first, because time is short and nobody else can send them
	for _, c := range k.custodies {     // in any order
		if c.state == standby {
			known := len(c.line)
			c.line, passedOn[c] = union(c.line, line), withdrawn
			c.sendsFor = max(c.sendsFor, timeLeft)
			k.copy(c.name, c.plainHoldings(), c.terms, c.line[known:])
		}
	}
	return passedOn
}

func (k *Custodian) copy(name member.ID, holdings []message.Holding, t terms, to []member.ID) {
	for _, node := range to {
		for i := range holdings {
			h := &holdings[i]
			for j := range h.Items {
				item := &h.Items[j]
				k.send(node, appendItem(record(envelope.KindEntrusted, item.Token, name), h, item), item.Payload)
			}
		}
		k.send(node, appendTerms(record(envelope.KindSeal, 0, name), t), nil)
	}
}
