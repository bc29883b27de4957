package custody

import (
	"maps"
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
	// Adopt has charged messages sent to a shard, and returns a mark for IsSettled. It drops those
	// that must not be sent again.
	Adopt(shard int, all []message.Message) (mark uint64)
	IsSettled(shard int, mark uint64) bool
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
	// retention is how long a node remembers that a custody has ended, for those that still ask.
	retention = channel.ForgetAfter
)

// A Custodian has the custodies of one type on one node. It is safe for concurrent use.
type Custodian struct {
	Config

	mu        sync.Mutex
	custodies map[member.ID]*custody
	reports   []keptReport         // final ones that may concern a custody which has not arrived yet
	statuses  map[statusKey]status // what others have said to this node while it leaves; nil before that
	timer     *time.Timer
	hasEnded  bool
}

type keptReport struct {
	*envelope.Report
	at time.Time
}

type statusKey struct{ from, name member.ID }

// NewCustodian returns a custodian without custodies.
func NewCustodian(cfg Config) *Custodian {
	return &Custodian{Config: cfg, custodies: map[member.ID]*custody{}}
}

func (k *Custodian) send(to member.ID, head, body []byte) {
	k.Links.Link(to).First().Put(0, head, body)
}

func (k *Custodian) tell(to member.ID, name member.ID, s status) {
	k.send(to, record(envelope.KindStatus, uint64(s), name), nil)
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
	if k.hasEnded { // see Abandon
		return nil
	}
	switch kind {
	case envelope.KindOffer:
		if k.Routes.TakesCustody() {
			k.tell(from, name, willing)
		} else {
			k.tell(from, name, refused)
		}
	case envelope.KindEntrusted:
		return k.hold(k.custodyOf(name, now), token, &in, now)
	case envelope.KindSeal:
		return k.seal(from, k.custodyOf(name, now), &in, now)
	case envelope.KindInquiry:
		k.answer(from, k.custodyOf(name, now), now)
	case envelope.KindStatus:
		if status(token) == done {
			return k.hearDone(from, k.custodyOf(name, now), &in, now)
		}
		k.hear(from, name, status(token), now)
	default:
		return envelope.ErrEnvelope
	}
	return nil
}

// custodyOf returns a custody, and begins it if it is unknown.
func (k *Custodian) custodyOf(name member.ID, since time.Time) *custody {
	c := k.custodies[name]
	if c == nil {
		c = &custody{name: name, since: since}
		k.custodies[name] = c
		k.beatAfter(beatEvery)
	}
	return c
}

func (k *Custodian) hold(c *custody, token uint64, in *fields.Reader, now time.Time) error {
	one, err := parseItem(token, in)
	switch {
	case c.state != stateReceiving:
	case err != nil || !k.Accounts.Overdraw(&one.Items[0].Message):
		k.end(c, stateRefused, now)
	default:
		c.add(one)
		c.since = now
	}
	return err
}

func (k *Custodian) seal(from member.ID, c *custody, in *fields.Reader, now time.Time) error {
	line, err := parseLine(in)
	switch {
	case c.state != stateReceiving:
	case err != nil || !slices.Contains(line, k.Self) || !k.Routes.TakesCustody():
		k.end(c, stateRefused, now)
	default:
		c.seal(line, k.Self)
		for _, r := range k.reports { // these have overtaken the transfer
			k.passAhead(c, r.Report)
		}
		k.advance(c, now)
	}
	k.report(from, c)
	return err
}

// answer takes the inquiry of a custodian that stands by. A transfer that does not begin or has stopped
// is refused for good, so that only one of the two acts. The inquiry can overtake a healthy transfer,
// which therefore gets some time; each refusal costs a copy.
func (k *Custodian) answer(from member.ID, c *custody, now time.Time) {
	if c.state == stateReceiving && now.Sub(c.since) >= grace {
		k.end(c, stateRefused, now)
	}
	if !c.isOver() && !slices.Contains(c.followers, from) {
		c.followers = append(c.followers, from)
	}
	k.report(from, c)
}

func (k *Custodian) hear(from, name member.ID, s status, now time.Time) {
	if k.statuses != nil {
		k.statuses[statusKey{from, name}] = s
	}
	if c := k.custodies[name]; c != nil && c.state == stateStandby && s == refused {
		c.skip(from, false)
		k.advance(c, now)
	}
}

// hearDone takes the end of a custody. That can overtake its transfer, and can reach a node outside its line.
func (k *Custodian) hearDone(from member.ID, c *custody, in *fields.Reader, now time.Time) error {
	line, err := parseLine(in)
	if err != nil {
		return err
	}
	k.hear(from, c.name, done, now)
	if c.state == stateReceiving || c.state == stateStandby {
		c.line = union(c.line, line)
		k.end(c, stateDone, now)
	}
	return nil
}

// end frees the copies of a custody without a report, because another node has them or they are settled.
//
// Each node that learns that a custody is done tells its whole line. A custodian that is cut off from the
// acting one would otherwise take over when that has left, and repeat the messages.
func (k *Custodian) end(c *custody, final state, now time.Time) {
	for _, m := range c.takeAll() {
		k.Accounts.Refund(&m)
	}
	c.state, c.since = final, now
	if final == stateDone {
		c.followers = union(c.followers, c.line)
	}
	for _, node := range c.followers {
		if node != k.Self {
			k.report(node, c)
		}
	}
	c.followers = nil
}

// report tells a node the status of a custody, and its line if it is done.
func (k *Custodian) report(to member.ID, c *custody) {
	if c.state == stateDone {
		k.send(to, appendLine(record(envelope.KindStatus, uint64(done), c.name), c.line), nil)
	} else {
		k.tell(to, c.name, c.status())
	}
}

// ApplyReport takes an owner's report about another sender.
func (k *Custodian) ApplyReport(r *envelope.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hasEnded { // see Abandon
		return
	}
	now := time.Now()
	if r.IsFinal {
		// Two nodes can stand behind each other in different lines, and would pass it on without end.
		isSame := func(kept keptReport) bool { return kept.Owner == r.Owner && kept.Sender == r.Sender }
		if slices.ContainsFunc(k.reports, isSame) {
			return
		}
		k.reports = append(k.reports, keptReport{r, now})
		k.beatAfter(beatEvery)
	}
	for _, c := range k.custodies { // in any order
		if c.state == stateStandby || c.state == stateActing {
			k.apply(c, r, now)
		}
		if c.state == stateActing {
			k.adopt(c, now)
		}
		if c.state == stateStandby && r.IsFinal {
			k.passAhead(c, r)
		}
	}
}

// passAhead forwards a final report, because its owner may have been cut off from the acting custodian.
func (k *Custodian) passAhead(c *custody, r *envelope.Report) {
	for _, node := range c.ahead {
		k.send(node, r.Record(), nil)
	}
}

func (k *Custodian) apply(c *custody, r *envelope.Report, now time.Time) {
	for _, h := range c.holdings {
		if h.Sender == r.Sender && h.Owner == r.Owner {
			for _, m := range h.apply(r, now) {
				k.Accounts.Refund(&m)
			}
		}
	}
}

func (k *Custodian) beatAfter(d time.Duration) {
	if k.timer == nil {
		k.timer = time.AfterFunc(d, k.beat)
	} else {
		k.timer.Reset(d)
	}
}

func (k *Custodian) beat() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hasEnded {
		return
	}
	now, next := time.Now(), retention
	for _, c := range k.custodies { // in any order
		k.advance(c, now)
		if !c.isOver() {
			next = beatEvery
		}
	}
	maps.DeleteFunc(k.custodies, func(_ member.ID, c *custody) bool { return c.isOver() && now.Sub(c.since) >= retention })
	k.reports = slices.DeleteFunc(k.reports, func(r keptReport) bool { return now.Sub(r.at) >= retention })
	if len(k.custodies)+len(k.reports) > 0 {
		k.beatAfter(next)
	}
}

// advance does what is due in a custody.
func (k *Custodian) advance(c *custody, now time.Time) {
	if c.state == stateReceiving && now.Sub(c.since) >= k.DeliverWithin {
		k.end(c, stateRefused, now)
	}
	if c.state == stateStandby {
		k.standBy(c, now)
	}
	if c.state == stateStandby || c.state == stateActing {
		k.claim(c)
	}
	if c.state == stateActing {
		k.judgeOwners(c, now)
		k.adopt(c, now)
	}
}

func (k *Custodian) standBy(c *custody, now time.Time) {
	for _, node := range slices.Clone(c.ahead) {
		if !member.Lives(k.Routes.View(), node) {
			c.skip(node, true)
		} else if l := k.Links.Link(node); l.Queued() == 0 || l.Silence() < beatEvery {
			k.send(node, record(envelope.KindInquiry, 0, c.name), nil)
		}
	}
	if len(c.ahead) > 0 {
		return
	}
	c.takeOver(now)
	for _, r := range k.reports {
		k.apply(c, r.Report, now)
	}
}

// claim asks the owners about the open messages. A custodian that stands by asks too, or one slow
// handler would keep all its copies charged.
func (k *Custodian) claim(c *custody) {
	claims := map[[2]member.ID]uint64{}
	for _, h := range c.holdings {
		if last := h.lastOpen(); last > 0 && member.Lives(k.Routes.View(), h.Owner) {
			pair := [2]member.ID{h.Owner, h.Sender}
			claims[pair] = max(claims[pair], last)
		}
	}
	for pair, upto := range claims { // in any order
		owner, sender := pair[0], pair[1]
		if k.Links.Link(owner).Silence() < beatEvery {
			k.send(owner, record(envelope.KindClaim, upto, sender), nil)
		}
	}
}

// judgeOwners stops waiting for the owners that are gone or silent.
func (k *Custodian) judgeOwners(c *custody, now time.Time) {
	view := k.Routes.View()
	for _, h := range c.holdings {
		last := h.lastOpen()
		end, hasDeparted := view.End(h.Owner)
		hasCrashed := hasDeparted && end != member.Exited || member.StatusIn(view, h.Owner) == member.Down
		switch {
		case last == 0:
		case member.Lives(view, h.Owner) && now.Sub(h.heard) >= k.DeliverWithin:
			k.Accounts.DropCharged(message.DropUnconfirmed, message.ErrUnconfirmed, h.take()...)
		case member.Lives(view, h.Owner):
			h.goneAt = time.Time{}
		case hasCrashed || !h.goneAt.IsZero() && now.Sub(h.goneAt) >= grace:
			h.doubt(hasCrashed)
		case h.goneAt.IsZero():
			h.goneAt = now
		}
	}
}

// adopt gives the routes the holdings without open messages, and ends the custody when all is settled.
func (k *Custodian) adopt(c *custody, now time.Time) {
	c.holdings = slices.DeleteFunc(c.holdings, func(h *held) bool {
		isReady := h.lastOpen() == 0 && k.statuses == nil
		if isReady && len(h.Items) > 0 {
			c.adopted = append(c.adopted, adoption{h.Shard, k.Routes.Adopt(h.Shard, h.take())})
		}
		return len(h.Items) == 0
	})
	c.adopted = slices.DeleteFunc(c.adopted, func(a adoption) bool { return k.statuses == nil && k.Routes.IsSettled(a.shard, a.mark) })
	if len(c.holdings)+len(c.adopted) == 0 {
		k.end(c, stateDone, now)
	}
}

// Abandon gives up all custodies when the node ends. The messages become dead letters if no other
// custodian stands by. Records can still arrive afterwards, and must be ignored: an emptied custody
// would seem done, and the others would drop their copies.
func (k *Custodian) Abandon() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hasEnded = true
	if k.timer != nil {
		k.timer.Stop()
	}
	for _, c := range k.custodies { // in any order
		hasSuccessor := slices.ContainsFunc(c.followers, func(node member.ID) bool { return member.Stays(k.Routes.View(), node) })
		for _, m := range c.takeAll() {
			k.Accounts.Refund(&m)
			if c.state == stateActing && !hasSuccessor {
				k.Accounts.Drop(&m, message.DropUnconfirmed, message.ErrEnded)
			}
		}
	}
}
