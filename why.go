package troupe

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/transport"
)

// Names for what a node waits for.
type (
	// A Wait is something that a node waits for, or a state that lasts until an operator acts.
	//
	//	What   WaitKind
	//	Why    string     what is missing, in plain words
	//	Since  time.Time  zero if that is unknown
	//	Until  time.Time  when it ends by itself at the latest; zero if it has no such time
	//	On     []Blocker   the nodes that it waits for, if any
	//	Act    string     who must do what; empty if it ends by itself
	//	About  About      the work that it concerns, for tools: Type, ID, QueryID, Status, Held, Group and Actions
	//
	// Its methods are:
	//
	//	Text(at time.Time) string  describes it in several lines, for a reader at that time
	//	String() string
	Wait = member.Wait
	// A Blocker is a node for which something waits, and why.
	//
	//	Node  ID      its UID is zero if only the address is known
	//	Why   string
	Blocker = member.Blocker
	// A WaitKind names what is waited for.
	WaitKind = member.WaitKind
)

// Why is the answer of one node to the question what it waits for.
type Why struct {
	Self   ID
	Status Status // of this node; zero while it is not a member
	At     time.Time
	Waits  []Wait // causes before what they cause; empty when all is well
}

// Why reports what blocks a join, convergence, a leave or a downing decision, which entity types wait
// for a silent node, and what an operator can do. It is empty once the node has stopped.
func (n *Node) Why() Why {
	w := Why{Self: n.id, At: time.Now()}
	n.onLoop(func() {
		if n.cfg.CallOnly {
			w.Waits = n.contacts.Waits()
			return
		}
		hosts := observe.Of(n).Placements.Waits(w.At, n.View(), n.core.Late(w.At))
		w.Waits = slices.Concat(n.listener.Waits(), n.core.Why(w.At), hosts)
	})
	if self, in := n.View().SelfMember(); in {
		w.Status = self.Status
	}
	links := n.Links()
	explainJoin(w.Waits, links.Links)
	for _, more := range [][]Wait{n.pause.Waits(), n.discovery.Waits(), certificateWaits(links.Certificate), secretWaits(links.Secrets), n.progress.Waits()} {
		w.Waits = append(w.Waits, more...)
	}
	w.Waits = append(w.Waits, n.admission.Waits()...)
	if n.cfg.ownLeases { // discovery reports a failing Store
		w.Waits = append(w.Waits, n.lease.Waits()...)
	}
	w.Waits = append(w.Waits, n.Blocked()...)
	w.Waits = append(w.Waits, observe.Of(n).Journal.Waits()...) // a failing commit precedes the queues that it causes
	w.Waits = append(w.Waits, observe.Of(n).Reporters.Waits()...)
	w.Waits = append(w.Waits, observe.Of(n).Unknown.Waits()...)
	w.Waits = append(w.Waits, observe.Of(n).Unreadable.Waits()...)
	outages, others := outage.Diagnosis(n.Store())
	w.Waits = outage.First(slices.Concat(outages, w.Waits, others))
	return w
}

// explainJoin adds to whom a join waits for what keeps this node's link to it
// from being made: the membership knows only that it does not answer.
func explainJoin(waits []Wait, links []transport.LinkStats) {
	broken := map[Address]transport.LinkStats{}
	for _, l := range links {
		if l.Peer.UID == 0 && l.Failures > 0 && l.State != "up" && l.LastError != "" {
			broken[l.Peer.Address] = l
		}
	}
	for _, w := range waits {
		if w.What != member.WaitJoin {
			continue
		}
		for i, on := range w.On {
			l, is := broken[on.Node.Address]
			if !is || on.Node.UID != 0 {
				continue
			}
			w.On[i].Why += ": " + l.LastError
			if l.Advice != "" {
				w.On[i].Why += "; to do: " + l.Advice
			}
		}
	}
}

// certificateWaits tells what somebody has to do about this node's certificate,
// nil when it has none.
func certificateWaits(c *transport.Certificate) []Wait {
	if c == nil || c.State == transport.CertificateValid && c.Problem == "" {
		return nil
	}
	w := Wait{
		What: member.WaitCertificate, Until: c.NotAfter,
		Why: fmt.Sprintf("the certificate of %s is %s", c.File, c.State),
		Act: "renew it and write it to that file, which is read again while the node runs",
	}
	switch {
	case c.Problem != "":
		w.Why += ", and the file as it is now cannot take its place: " + c.Problem
	case c.State == transport.CertificateEarly:
		w.Until, w.Act = c.NotBefore, "set the clock, or wait"
	case c.State == transport.CertificateExpired:
		w.Since, w.Until = c.NotAfter, time.Time{}
	}
	return []Wait{w}
}

func secretWaits(s *transport.SecretStatus) []Wait {
	if s == nil || s.Problem == "" {
		return nil
	}
	return []Wait{{
		What: member.WaitSecret, Why: "the secret file " + s.File + " is not in use: " + s.Problem,
		Act: "correct the file; the node keeps its previous secrets until it restarts",
	}}
}

// String formats the report on several lines.
func (w Why) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s is ", w.Self.Address)
	if w.Status == 0 {
		b.WriteString("no member")
	} else {
		b.WriteString(w.Status.String())
	}
	if len(w.Waits) == 0 {
		b.WriteString(" and waits for nothing\n")
		return b.String()
	}
	b.WriteByte('\n')
	for _, x := range w.Waits {
		b.WriteString("\n" + x.Text(w.At))
	}
	return b.String()
}
