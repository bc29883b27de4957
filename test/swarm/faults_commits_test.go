package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/store"
)

// atCommit is the fault that strikes just before or after a kind of commit, and is followed by reads.
const atCommit = "atCommit"

// A commitTrap waits for a number of different kinds of commit, and strikes the last. A rare kind is
// thus about as likely as a frequent one. The simulation's mutex guards seen.
type commitTrap struct {
	kinds  int
	seen   map[string]bool
	loss   faulty.Fault
	kills  bool
	sprung chan string
}

// kindOfCommit describes a write by its entity's type and the parts that it has.
func kindOfCommit(w *store.Write) string {
	kind := w.Tenure.Shard.Type
	for _, part := range []struct {
		name string
		has  bool
	}{
		{"creation", w.After == 0},
		{"snapshot", w.Snapshot != nil},
		{"pruning", w.Prune > 0},
		{"result", len(w.Results) > 0},
		{"acknowledgement", len(w.Mail.Acks) > 0},
		{"outbox", len(w.Mail.Outbox) > 0},
		{"cancellation", len(w.Mail.Cancels)+len(w.Mail.Recalls) > 0},
		{"transaction", w.Transaction != ""},
		{"promise", len(w.Promises)+len(w.Revoked) > 0},
	} {
		if part.has {
			kind += " " + part.name
		}
	}
	return kind
}

// Sending implements faulty.Observer.
func (sim *simulation) Sending(b store.Batch) (loss faulty.Fault, kills bool) {
	trap := sim.commitTrap.Load()
	for i := 0; trap != nil && i < len(b.Writes); i++ {
		kind := kindOfCommit(&b.Writes[i])
		sim.locked(func() {
			if !trap.seen[kind] && len(trap.seen) == trap.kinds-1 {
				loss, kills = trap.loss, trap.kills
				trap.sprung <- kind
			}
			trap.seen[kind] = true
		})
	}
	return loss, kills
}

func (sim *simulation) interruptCommit(s fault) {
	random := rand.New(rand.NewPCG(sim.seed, uint64(s.at)))
	trap := &commitTrap{
		kinds: 1 + random.IntN(pick(random, 8, 24)), seen: map[string]bool{}, sprung: make(chan string, 1),
		loss: pick(random, faulty.LostRequest, faulty.LostReply, faulty.LateWrite), kills: random.IntN(4) > 0,
	}
	sim.commitTrap.Store(trap)
	defer sim.commitTrap.CompareAndSwap(trap, nil)
	select {
	case kind := <-trap.sprung:
		sim.eventf("", "%s at a commit of %s, with a crash: %v", trap.loss, kind, trap.kills)
		sim.count(fmt.Sprint(trap.loss, " at a commit"))
	case <-time.After(4 * time.Second):
		return
	}
	for at := range accounts {
		view := func(ctx context.Context, a *app) error { return sim.view(ctx, a, &op{kind: "view", n: at}) }
		sim.background.Go(func() {
			for node := range sim.nodes {
				_ = sim.retry(at+node, 8*time.Second, false, view) // view reports what is wrong
			}
		})
	}
}
