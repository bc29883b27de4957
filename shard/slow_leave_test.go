//go:build full || acceptance

package shard_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/troupetest"
)

// In these tests, the links of a leaving node are slow. No message may be lost, or repeated without a crash.

// A jobCluster has one shard, which lives on node 0 or 1. It counts the runs of the jobs with positive numbers.
type jobCluster struct {
	*troupetest.Cluster[jobEntities]
	t     *testing.T
	owner int
	jobs  shard.Type[any]

	skipsJoin bool // for the nodes that start from now on

	mu   sync.Mutex
	runs map[int]int
}

func newJobCluster(t *testing.T, nodes int, options ...troupetest.Option) *jobCluster {
	return newMixedJobCluster(t, nodes, 0, options...)
}

// newMixedJobCluster adds a number of members that do not join the type. They are the youngest.
func newMixedJobCluster(t *testing.T, nodes, strangers int, options ...troupetest.Option) *jobCluster {
	c := &jobCluster{t: t, runs: map[int]int{}}
	started := 0
	start := handlingJobs(func(_ *actor.Ctx[any], j numberedJob) {
		c.mu.Lock()
		c.runs[j.N]++
		c.mu.Unlock()
		time.Sleep(j.Takes)
	})
	c.jobs = shard.Type[any]{Name: "jobs", Shards: 1, Protocol: numberedJobs, Role: "host", Start: start}
	c.Cluster = troupetest.New(t, nodes+strangers, func(n *troupe.Node) (jobEntities, error) {
		started++
		if c.skipsJoin || started > nodes && started <= nodes+strangers {
			return nil, nil
		}
		return shard.Join(n, c.jobs)
	}, append(options, lowestHost(2))...)
	time.Sleep(5 * time.Second)
	c.tell(2, numberedJob{})
	time.Sleep(time.Second)
	home, _ := c.App(2).Region().Home("0")
	c.owner = c.Index(home)
	return c
}

func (c *jobCluster) tell(from int, j numberedJob) {
	if err := c.App(from).Ref("a").Tell(c.t.Context(), j); err != nil {
		c.t.Error(err)
	}
}

func (c *jobCluster) delay(from, to int, d time.Duration) {
	c.Network().Delay(c.Address(from), c.Address(to), d)
}

func (c *jobCluster) wantEachOnce(sent int) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	lost, repeats := 0, 0
	for n := 1; n <= sent; n++ {
		lost += max(0, 1-c.runs[n])
		repeats += max(0, c.runs[n]-1)
	}
	if lost+repeats > 0 {
		c.t.Errorf("of %d messages, %d were lost and %d repeated", sent, lost, repeats)
	}
}

// The owner handles a message after its call-only sender has taken the copy out, and has left before a
// custodian asks. If the link to the owner is slow too, that node does not learn who the custodians are.
func TestAnOwnerReportsOnACallOnlySenderThatIsLeaving(t *testing.T) {
	const sender = 9 // with so many members, the two nodes would choose different custodians
	for _, isOwnerDistant := range []bool{false, true} {
		for takes := 3800 * time.Millisecond; takes <= 5*time.Second; takes += 400 * time.Millisecond {
			t.Run(fmt.Sprint(isOwnerDistant, takes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newJobCluster(t, sender+1, func(i int, cfg *troupe.Config) { cfg.CallOnly = i == sender })
					c.tell(sender, numberedJob{})
					var all sync.WaitGroup
					all.Go(func() { _ = c.App(sender).Ref("a").Tell(t.Context(), numberedJob{1, takes}) }) // its node ends first
					time.Sleep(time.Second)
					for member := range sender {
						if member != c.owner || isOwnerDistant {
							c.delay(sender, member, time.Second)
						}
					}
					for _, node := range []int{sender, c.owner} {
						all.Go(func() {
							if err := c.Leave(node); err != nil {
								t.Error(err)
							}
						})
					}
					all.Wait()
					time.Sleep(30 * time.Second)
					c.wantEachOnce(1)
				})
			})
		}
	}
}

// The acting custodian leaves, and the answers to it become slow: at once, or after those to its offers.
func TestALateConfirmationOfCustodyRepeatsNothing(t *testing.T) {
	for _, slowAfter := range []time.Duration{0, 270 * time.Millisecond} {
		t.Run(slowAfter.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { confirmLate(t, slowAfter) })
		})
	}
}

func confirmLate(t *testing.T, slowAfter time.Duration) {
	const sender, acting, sent = 2, 6, 100
	c := newJobCluster(t, acting+1)
	for n := 1; n <= sent; n++ {
		c.tell(sender, numberedJob{n, time.Second})
	}
	if err := errors.Join(c.Leave(sender), c.Leave(c.owner)); err != nil { // so the custodian sends the messages itself
		t.Fatal(err)
	}
	for other := range acting {
		c.delay(acting, other, 60*time.Millisecond)
	}
	var slowing sync.WaitGroup
	slowing.Go(func() {
		for c.App(acting).Ref("b").Tell(t.Context(), numberedJob{}) == nil { // until the node begins to pass its messages on
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(slowAfter)
		for other := range acting {
			c.delay(other, acting, 2500*time.Millisecond)
		}
	})
	if err := c.Leave(acting); err != nil {
		t.Fatal(err)
	}
	slowing.Wait()
	if drops := c.App(acting).Region().Drops(); drops[shard.DropUnconfirmed] == 0 {
		t.Fatalf("a confirmation has arrived in time; the drops are %v", drops)
	}
	time.Sleep(5 * time.Minute)
	c.wantEachOnce(sent)
}

// At the longer delay, a round trip takes longer than the sender can wait for an answer to its offers.
func TestADistantNodePassesOnItsMessagesWithoutAnAnswerToItsOffers(t *testing.T) {
	for _, delay := range []time.Duration{200 * time.Millisecond, 400 * time.Millisecond} {
		for _, strangers := range []int{0, 1, 3} {
			t.Run(fmt.Sprint(delay, " and ", strangers, " lack the type"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { leaveWithoutHosts(t, strangers, delay) })
			})
		}
	}
}

// leaveWithoutHosts lets a sender leave while no node hosts the shard, so that it has the only copies of its messages.
func leaveWithoutHosts(t *testing.T, strangers int, delay time.Duration) {
	const sender, sent = 4, 100
	c := newMixedJobCluster(t, sender+1, strangers)
	if err := errors.Join(c.Leave(0), c.Leave(1)); err != nil {
		t.Fatal(err)
	}
	for other := range c.Size() {
		if other != sender {
			c.delay(sender, other, delay)
			c.delay(other, sender, delay)
		}
	}
	for n := 1; n <= sent; n++ {
		c.tell(sender, numberedJob{N: n})
	}
	if err := errors.Join(c.Leave(sender), c.Restart(0)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	c.wantEachOnce(sent)
}

func TestALeavingNodeFindsCustodiansBehindManyMembersThatLackTheType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { leaveWithoutHosts(t, 16, 0) })
}

// The sender cannot reach the shard's owner, and the twelve youngest members lack the type.
func TestADistantNodeFindsACustodianDuringAShortLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sender, sent = 2, 100
		c := newMixedJobCluster(t, sender+1, 12, func(_ int, cfg *troupe.Config) {
			cfg.Times.AcceptablePause, cfg.LeaveWithin = time.Minute, 5*time.Second
		})
		owner := 1 - c.owner
		if err := c.App(sender).Region().Move(t.Context(), "0", c.Address(owner)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		c.Network().Cut(c.Address(sender), c.Address(owner))
		for other := range c.Size() {
			c.delay(other, sender, 300*time.Millisecond)
		}
		for n := 1; n <= sent; n++ {
			c.tell(sender, numberedJob{N: n})
		}
		if err := c.Leave(sender); err != nil && !errors.Is(err, troupe.ErrDowned) { // the cut can delay its removal
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.wantEachOnce(sent)
	})
}

// When the leave begins, only the lane to the owner is open.
func TestADistantNodesMessagesSurviveTheCrashOfTheirOwner(t *testing.T) {
	for _, nodes := range []int{6, 12} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { crashAfterADistantLeave(t, nodes, false, 150*time.Millisecond) })
		})
	}
	t.Run("call-only", func(t *testing.T) { // it waits only briefly before its offers
		synctest.Test(t, func(t *testing.T) { crashAfterADistantLeave(t, 6, true, 200*time.Millisecond) })
	})
}

func crashAfterADistantLeave(t *testing.T, nodes int, isCallOnly bool, distance time.Duration) {
	const sender, sent = 2, 30
	c := newJobCluster(t, nodes, func(i int, cfg *troupe.Config) { cfg.CallOnly = isCallOnly && i == sender })
	for other := range c.Size() {
		if other != sender {
			c.delay(sender, other, distance)
			c.delay(other, sender, distance)
		}
	}
	var tells sync.WaitGroup
	for n := 1; n <= sent; n++ {
		tells.Go(func() { _ = c.App(sender).Ref("a").Tell(t.Context(), numberedJob{n, time.Second}) }) // a call-only node ends first
	}
	synctest.Wait()
	if err := c.Leave(sender); err != nil {
		t.Fatal(err)
	}
	tells.Wait()
	c.Kill(c.owner)
	time.Sleep(90 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	if handled := len(c.runs) - 1; handled != sent { // without the first job, whose number is 0
		t.Errorf("%d of %d messages were handled", handled, sent)
	}
}

// The sender gets no answer to its offers, so the first in its line is a member that lacks the type. That member
// joins the type after more than ten seconds of the transfer, and still gets the messages.
func TestAMemberThatJoinsTheTypeDuringALongLeaveIsTheOnlyCustodianToAct(t *testing.T) {
	for _, isCallOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("call-only ", isCallOnly), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { joinDuringALongLeave(t, isCallOnly) })
		})
	}
}

func joinDuringALongLeave(t *testing.T, isCallOnly bool) {
	const sender, stranger, sent = 4, 2, 100
	leaveWithin, offersWait := 14*time.Minute, 23*time.Second // the transfer then waits as long as the offers
	if isCallOnly {
		leaveWithin, offersWait = 3*time.Minute, 32*time.Second
	}
	c := newJobCluster(t, sender+1, func(i int, cfg *troupe.Config) {
		cfg.LeaveWithin, cfg.Times.AcceptablePause = leaveWithin, time.Minute
		cfg.CallOnly = isCallOnly && i == sender
	})
	c.skipsJoin = true // the restarted member is the youngest and has the lowest address, so each kind of sender asks it first
	if err := errors.Join(c.Leave(0), c.Leave(1), c.Leave(stranger), c.Restart(stranger)); err != nil {
		t.Fatal(err)
	}
	c.skipsJoin = false
	time.Sleep(10 * time.Second)
	for other := range c.Size() {
		c.delay(sender, other, 50*time.Millisecond)
	}
	for n := 1; n <= sent; n++ {
		c.tell(sender, numberedJob{N: n})
	}
	left := make(chan error, 1)
	go func() { left <- c.Leave(sender) }()
	for c.App(sender).Ref("b").Tell(t.Context(), numberedJob{}) == nil { // until the node begins to pass its messages on
		time.Sleep(10 * time.Millisecond)
	}
	for other := range c.Size() {
		c.Network().Cut(c.Address(other), c.Address(sender))
	}
	time.Sleep(offersWait)
	for other := range c.Size() {
		c.Network().Heal(c.Address(other), c.Address(sender))
	}
	time.Sleep(13 * time.Second)
	if len(left) > 0 {
		t.Fatal("the leave has ended before the member could join the type")
	}
	if _, err := shard.Join(c.Node(stranger), c.jobs); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(<-left, c.Restart(0)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	c.wantEachOnce(sent)
}
