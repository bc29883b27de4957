package shard

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

var (
	firstSeed = flag.Uint64("delivery.from", 0, "the first seed of the delivery simulations")
	seeds     = flag.Uint64("delivery.seeds", 20, "the number of their seeds")
)

// A step is a numbered tell or ask of one sender.
type step struct {
	From  string
	N     int
	Work  time.Duration
	Reply actor.Reply[int] `cbor:"-"`
}

type (
	toldStep  step
	askedStep step
)

func (m askedStep) WithReply(r actor.Reply[int]) any { m.Reply = r; return m }

// A simulation runs senders and entities on a cluster whose nodes join, leave and crash, whose shards
// move, and whose data lanes lose frames or are cut. It checks each message as it is handled.
type simulation struct {
	*world
	rng      *rand.Rand
	crashes  bool
	delivery Delivery
	mailbox  int
	pace     time.Duration // a sender pauses for up to 200 times this
	live     []*simNode
	cut      atomic.Pointer[[2]member.ID]
	lossy    atomic.Bool
	senders  sync.WaitGroup
	leaving  sync.WaitGroup

	mu       sync.Mutex
	accepted map[[2]string]int // by sender and entity, the last number that Tell or Ask has accepted
	handled  map[[2]string]int
	ids      map[MessageID]string
	excused  map[string]bool // the senders that have crashed
	unheard  map[string]bool // the ends of a cut link, one of which has left behind it
	repeats  int

	backlog atomic.Pointer[member.ID] // the node whose senders send slow messages without a pause
}

// mayLose reports whether messages of a sender may be missing. An owner that leaves without ever having
// heard from a sender cannot report on its messages, so those that go at most once are dropped.
func (s *simulation) mayLose(sender string) bool {
	return s.excused[sender] || s.delivery == AtMostOnce && (s.crashes || s.unheard[sender])
}

type simNode struct {
	*fakeNode
	entities *Entities[any]
	stop     context.CancelFunc
}

const simEntities = 6

func (s *simulation) handle(n *fakeNode) actor.Start[any] {
	return func(*actor.Ctx[any]) (actor.Behavior[any], error) {
		return func(c *actor.Ctx[any], received any) error {
			var m step
			switch received := received.(type) {
			case toldStep:
				m = step(received)
			case askedStep:
				m = step(received)
			}
			time.Sleep(m.Work)
			n.mu.Lock()
			hasEnded := n.ended
			n.mu.Unlock()
			if !hasEnded { // a crashed process would not get here
				s.record(c, m)
			}
			return m.Reply.Send(c, m.N)
		}, nil
	}
}

func (s *simulation) record(c *actor.Ctx[any], m step) {
	id, isRepeat, hasID := InHand(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	key, name := [2]string{m.From, c.Name()}, fmt.Sprint(m.From, " ", c.Name(), " ", m.N)
	if known, ok := s.ids[id]; hasID && ok && known != name {
		s.t.Errorf("%s has the ID of %s", name, known)
	}
	_, wasSeen := s.ids[id]
	s.ids[id] = name
	mayHaveGaps := s.mayLose(m.From)
	switch last := s.handled[key]; {
	case m.N <= last && (!s.crashes || !isRepeat || s.delivery == AtMostOnce):
		s.t.Errorf("%s is handled again after %d; marked as a repeat: %t", name, last, isRepeat)
	case m.N <= last && !wasSeen && !s.excused[m.From] && m.From != id.Sender.String():
		s.t.Errorf("%s is repeated under another sender's ID %v", name, id)
	case m.N <= last:
		s.repeats++
	case m.N != last+1 && !mayHaveGaps:
		s.t.Errorf("%s is handled after %d", name, last)
	}
	s.handled[key] = max(s.handled[key], m.N)
}

func (s *simulation) add() {
	n := s.start()
	e, err := join(n, Type[any]{
		Name: "sim", Shards: 3, Ring: s.ring, Delivery: s.delivery, RebalanceEvery: 2 * time.Second, Start: s.handle(n), Mailbox: s.mailbox,
		Protocol: wire.MustProtocol[any](wire.Message("tell", toldStep{}), wire.Request("ask", askedStep{})),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.live = append(s.live, &simNode{n, e, stop})
	for i := range simEntities {
		rng := rand.New(rand.NewPCG(s.rng.Uint64(), 0))
		s.senders.Go(func() { s.send(ctx, rng, n, e.Ref(fmt.Sprint(i)), fmt.Sprint(i)) })
	}
}

// send goes on while its node leaves, until that refuses a message.
func (s *simulation) send(ctx context.Context, rng *rand.Rand, n *fakeNode, to actor.Ref[any], entity string) {
	burst := 5 + rng.IntN(25)
	for number := 1; ctx.Err() == nil; number++ {
		m := step{From: n.id.String(), N: number}
		if rng.IntN(40) == 0 {
			m.Work = time.Duration(rng.IntN(1500)) * time.Millisecond
		}
		chosen := s.backlog.Load()
		isBursting := chosen != nil && *chosen == n.id && burst > 0
		if isBursting {
			m.Work = time.Second
			burst--
		}
		var err error
		if rng.IntN(30) == 0 && !isBursting {
			var got int
			if got, err = actor.AskWithin(context.Background(), to, askedStep(m), 10*time.Minute); err == nil && got != number {
				s.t.Errorf("ask %d of %s got the reply %d", number, m.From, got)
			}
		} else {
			err = to.TellWait(ctx, toldStep(m))
		}
		if err != nil {
			return
		}
		s.mu.Lock()
		s.accepted[[2]string{m.From, entity}] = number
		s.mu.Unlock()
		if !isBursting {
			time.Sleep(time.Duration(rng.IntN(200)) * s.pace)
		}
	}
}

func (s *simulation) takeNode(i int) *simNode {
	n := s.live[i]
	s.live = slices.Delete(s.live, i, i+1)
	return n
}

func (s *simulation) logf(format string, args ...any) {
	s.t.Logf(time.Now().Format("04:05.000: ")+format, args...)
}

func (s *simulation) beginLeave(n *simNode, limit time.Duration) {
	s.logf("%v leaves within %v", n.id, limit)
	if cut := s.cut.Load(); cut != nil && slices.Contains(cut[:], n.id) {
		s.mu.Lock()
		s.unheard[cut[0].String()], s.unheard[cut[1].String()] = true, true
		s.mu.Unlock()
	}
	s.leaving.Go(func() { n.leaveWithin(limit) })
}

func (s *simulation) excuse(n *simNode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.excused[n.id.String()] = true
}

func (s *simulation) crash(n *simNode) {
	s.logf("%v crashes", n.id)
	s.excuse(n)
	n.stop()
	n.crash(time.Second)
}

// cutLink replaces the cut link, once no node is leaving.
func (s *simulation) cutLink(a, b *simNode) {
	s.leaving.Wait()
	s.logf("%v and %v are cut", a.id, b.id)
	s.cut.Store(&[2]member.ID{a.id, b.id})
}

func (s *simulation) moveShard(from *simNode) {
	_ = from.entities.r.control.Relocate(authority.Relocation{Shard: fmt.Sprint(s.rng.IntN(3)), Release: true}) // only the authority or the host can
}

// act causes one event. Nodes leave side by side with later events, but at least three stay, so that a
// leaving node has a custodian that can reach both ends of the one cut link.
func (s *simulation) act() {
	a, b := s.live[s.rng.IntN(len(s.live))], s.live[s.rng.IntN(len(s.live))]
	switch event := s.rng.IntN(12); {
	case len(s.live) < 4 || event == 0 && len(s.live) < 6:
		s.add()
	case event < 3:
		n := s.takeNode(s.rng.IntN(len(s.live)))
		s.beginLeave(n, []time.Duration{time.Minute, 20 * time.Second}[s.rng.IntN(2)])
	case event < 4 && s.crashes:
		s.crash(s.takeNode(s.rng.IntN(len(s.live))))
	case event < 6:
		s.cutLink(a, b)
	case event < 7:
		s.cut.Store(nil)
	case event < 8:
		s.lossy.Store(!s.lossy.Load())
	default:
		s.moveShard(a)
	}
}

func newSimulation(w *world, seed uint64) *simulation {
	s := &simulation{
		world: w, rng: rand.New(rand.NewPCG(seed, 1)), crashes: seed%4 >= 2, delivery: Delivery(min(1, seed%20/16)),
		accepted: map[[2]string]int{}, handled: map[[2]string]int{}, ids: map[MessageID]string{}, excused: map[string]bool{},
		unheard: map[string]bool{}, pace: time.Millisecond, mailbox: 20,
	}
	if seed%2 == 1 {
		w.store, w.ring = store.NewMemory(), &Ring{}
	}
	w.slowLeaves = true
	var frames atomic.Uint64
	w.loses = func(from, to member.ID, lane peerlink.Lane, _ []byte) bool {
		cut := s.cut.Load()
		isCut := cut != nil && (*cut == [2]member.ID{from, to} || *cut == [2]member.ID{to, from})
		return lane != peerlink.Control && (isCut || s.lossy.Load() && frames.Add(1)%23 == 0)
	}
	return s
}

func simulate(w *world, seed uint64) {
	s := newSimulation(w, seed)
	s.add()
	for range 25 {
		s.act()
		time.Sleep(time.Duration(s.rng.IntN(2500)) * time.Millisecond)
	}
	s.calm()
	s.checkEnd(4 * time.Minute)
}

// calm ends the leaves, the cut and the senders.
func (s *simulation) calm() {
	s.leaving.Wait()
	s.cut.Store(nil)
	for _, n := range s.live {
		n.stop()
	}
	s.senders.Wait()
}

// missing describes the messages that have not been handled, or are still charged.
func (s *simulation) missing() (problems []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, last := range s.accepted {
		if s.handled[key] < last && !s.mayLose(key[0]) {
			problems = append(problems, fmt.Sprintf("entity %s has handled %d of %d messages of %s", key[1], s.handled[key], last, key[0]))
		}
	}
	for _, n := range s.live {
		if region := n.entities.Region(); region.Waiting() > 0 {
			problems = append(problems, fmt.Sprintf("%d messages still wait on %v: %v", region.Waiting(), n.id, region.Drops()))
		}
	}
	return problems
}

// checkEnd waits for late messages, and then checks that none is missing.
func (s *simulation) checkEnd(after time.Duration) {
	time.Sleep(after)
	for _, problem := range s.missing() {
		s.t.Error(problem)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("%d IDs, %d repeats", len(s.ids), s.repeats)
}

// Without a crash, every accepted message is handled once and in order, whatever the links do. With
// crashes, only a crashed sender's messages are lost, and each repeat says that it is one.
func TestDeliverySimulation(t *testing.T) {
	runSeeds(t, simulate, 41, 295) // an owner's final report must pass between custodians, but not in a circle
}

// runSeeds runs a simulation with the given seeds, and with those that the flags select.
func runSeeds(t *testing.T, simulate func(*world, uint64), all ...uint64) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		all = append(all, seed)
	}
	for _, seed := range all {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if seed >= 2 {
				tier.Need(t, tier.Full)
			}
			in(t, func(w *world) { simulate(w, seed) })
		})
	}
}
