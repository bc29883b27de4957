package custody

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// Routes is the sending half, as a custodian uses it.
type Routes interface {
	// Adopt has charged messages sent to a shard. It drops those that must not be sent again.
	Adopt(shard int, all []message.Message)
	// VisitAdopted calls visit for each message of another node that is unsettled in a shard's route.
	VisitAdopted(shard int, visit func(*message.Message))
	// TakesCustody reports whether this node could deliver messages for some time to come.
	TakesCustody() bool
	View() *member.View
}

// Config describes a [Custodian].
type Config struct {
	Self          member.ID
	Links         *channel.Set
	Accounts      *message.Accounts
	Routes        Routes
	DeliverWithin time.Duration
}

const (
	// beatEvery is the interval of claims and inquiries.
	beatEvery = 250 * time.Millisecond
	// grace is how long a final report or a Status may take to arrive after its node has gone, and
	// how long a transfer may pause before the next in the line passes this node over.
	grace = time.Second
	// joinGrace is how long after its deadline a transfer could still reach a node that joins the type.
	joinGrace = 10 * time.Second
	// retention is how long a node remembers that a custody has ended, for those that still ask.
	retention = channel.ForgetAfter
)

// A Custodian has the custodies of one type on one node. It is safe for concurrent use.
type Custodian struct {
	Config

	mu        sync.Mutex
	custodies map[member.ID]*custody
	reports   []keptReport        // final ones that may concern a custody which has not arrived yet
	answers   map[member.ID]state // of this node's own custody on other nodes; nil until it leaves
	timer     *time.Timer
	beatAt    time.Time // when the timer fires; zero if it is not set
	hasEnded  bool
}

// NewCustodian returns a custodian without custodies.
func NewCustodian(cfg Config) *Custodian {
	return &Custodian{Config: cfg, custodies: map[member.ID]*custody{}}
}

func (k *Custodian) isLeaving() bool { return k.answers != nil }

func (k *Custodian) send(to member.ID, head, body []byte) {
	k.Links.Link(to).First().Put(0, head, body)
}

// lacksType reports whether a member has said that it has not joined the type.
func lacksType(view *member.View, links *channel.Set, node member.ID) bool {
	return member.Lives(view, node) && links.Link(node).IsAbsent()
}

func (k *Custodian) refund(all []message.Message) {
	for i := range all {
		k.Accounts.Refund(&all[i])
	}
}

// Receive takes a record of the kinds from KindOffer to KindStatus.
func (k *Custodian) Receive(from member.ID, kind call.Kind, token uint64, body []byte) error {
	in := fields.Reader{Data: body}
	name, now := in.Node(), time.Now()
	if in.Err != nil {
		return envelope.Malformed(in.Err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.hasEnded: // see Abandon
	case kind == envelope.KindOffer && k.Routes.TakesCustody():
		k.send(from, record(envelope.KindStatus, uint64(receiving), name), nil)
	case kind == envelope.KindOffer:
		k.send(from, record(envelope.KindStatus, uint64(withdrawn), name), nil)
	case kind == envelope.KindEntrusted:
		return k.hold(from, k.custodyOf(name, now), token, &in, now)
	case kind == envelope.KindSeal:
		return k.seal(from, k.custodyOf(name, now), &in, now)
	case kind == envelope.KindInquiry:
		k.answer(from, k.custodyOf(name, now), token, now)
	case kind == envelope.KindStatus && name == k.Self && k.isLeaving():
		k.answers[from] = state(token)
	case kind == envelope.KindStatus:
		return k.hear(from, name, state(token), &in, now)
	default:
		return envelope.ErrEnvelope
	}
	return nil
}

// custodyOf returns a custody, and begins it if it is unknown.
func (k *Custodian) custodyOf(name member.ID, now time.Time) *custody {
	c := k.custodies[name]
	if c == nil {
		c = newCustody(name, now)
		k.custodies[name] = c
		k.beatWithin(beatEvery, now)
	}
	return c
}

// hold takes one message of a transfer.
func (k *Custodian) hold(from member.ID, c *custody, token uint64, in *fields.Reader, now time.Time) error {
	one, err := parseItem(token, in)
	switch {
	case c.state != receiving:
	case err != nil || !k.Accounts.Overdraw(&one.Items[0].Message):
		k.end(c, withdrawn, now)
	default:
		c.add(from, one)
		c.since = now
	}
	return err
}

// seal takes the end of a transfer. Only the first complete one counts.
func (k *Custodian) seal(from member.ID, c *custody, in *fields.Reader, now time.Time) error {
	t, err := parseTerms(in)
	switch {
	case c.state != receiving:
		k.meet(c, t.line)
	case err != nil || !slices.Contains(t.line, k.Self) || !k.Routes.TakesCustody():
		k.meet(c, t.line)
		k.end(c, withdrawn, now)
	default:
		k.refund(c.seal(from, t))
		for _, r := range k.reports { // these have overtaken the transfer
			k.apply(c, r.Report, now)
		}
		k.advance(c, now)
	}
	k.send(from, c.status(), nil)
	return err
}

// beatWithin makes sure that the next beat is not later than d from now.
func (k *Custodian) beatWithin(d time.Duration, now time.Time) {
	switch at := now.Add(d); {
	case k.timer == nil:
		k.timer, k.beatAt = time.AfterFunc(d, k.beat), at
	case k.beatAt.IsZero() || at.Before(k.beatAt):
		k.timer.Reset(d)
		k.beatAt = at
	}
}

func (k *Custodian) beat() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hasEnded {
		return
	}
	now := time.Now()
	k.beatAt = time.Time{}
	for name, c := range k.custodies { // in any order
		k.advance(c, now)
		switch {
		case c.state == receiving || c.state.isHolding():
			k.beatWithin(beatEvery, now)
		case now.Sub(c.since) >= retention:
			delete(k.custodies, name)
		}
	}
	k.reports = slices.DeleteFunc(k.reports, func(r keptReport) bool { return now.Sub(r.at) >= retention })
	if len(k.custodies)+len(k.reports) > 0 {
		k.beatWithin(retention, now)
	}
}

// advance does what is due in a custody.
func (k *Custodian) advance(c *custody, now time.Time) {
	if c.state == receiving && now.Sub(c.since) >= k.DeliverWithin {
		k.end(c, withdrawn, now)
	}
	if c.state == standby {
		k.inquire(c)
		k.endFormer(c, now)
		k.takeOverIfDue(c, now)
	}
	if c.state.isHolding() {
		k.claim(c)
	}
	if c.state == acting {
		k.judgeOwners(c, now)
		k.adopt(c)
		k.forgetSettled(c)
	}
	switch isComplete := c.state == acting && c.count() == 0; {
	case isComplete && k.isLeaving(): // a successor may have a copy, and would doubt all its messages without this news
		k.end(c, replaced, now)
	case isComplete:
		k.end(c, settled, now)
	}
}

// Abandon gives up all custodies when the node ends. The messages become dead letters if no other
// custodian will send or report them. Records can still arrive afterwards, and must be ignored: an
// emptied custody would seem settled, and the others would drop their copies.
func (k *Custodian) Abandon() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hasEnded = true
	if k.timer != nil {
		k.timer.Stop()
	}
	for _, c := range k.custodies { // in any order
		if isLast := c.state.isHolding() && !c.hasOtherCustodian(k.Routes.View(), k.Self); isLast {
			k.Accounts.DropCharged(message.DropUnconfirmed, message.ErrEnded, c.takeAll()...)
		} else {
			k.refund(c.takeAll())
		}
	}
}
