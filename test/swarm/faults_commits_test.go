package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/store/driver"
)

// atCommit is the fault that strikes just before or after a kind of commit, and is followed by reads.
const atCommit = "atCommit"

// A commitTrap waits for a number of different kinds of commit, and strikes the last. A rare kind is
// thus about as likely as a frequent one. The simulation's mutex guards seen.
type commitTrap struct {
	focus  string // only kinds with this text count
	kinds  int
	seen   map[string]bool
	struck string
	loss   faulty.Fault
	kills  bool
	cutOff time.Duration // for so long, the process cannot learn the outcome
	sprung chan *faulty.Conn
}

// kindOfCommit describes a write by its entity's type and the parts that it has.
func kindOfCommit(w *driver.Write) string {
	kind := w.Ownership.Shard.Type
	for _, part := range []struct {
		name string
		has  bool
	}{
		{"creation", w.After == 0},
		{"snapshot", w.Snapshot != nil},
		{"pruning", w.Prune > 0},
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
	if len(w.Results) > 0 { // of a key, of a message that may be redelivered, or of a transaction
		kind += fmt.Sprintf(" result %.3s", w.Results[0].Key)
	}
	return kind
}

// Sending implements faulty.Observer.
func (sim *simulation) Sending(from *faulty.Conn, b driver.Batch) (loss faulty.Fault, kills bool) {
	trap := sim.commitTrap.Load()
	for i := 0; trap != nil && i < len(b.Writes); i++ {
		kind := kindOfCommit(&b.Writes[i])
		if !strings.Contains(kind, trap.focus) {
			continue
		}
		sim.locked(func() {
			if !trap.seen[kind] && len(trap.seen) == trap.kinds-1 {
				loss, kills = trap.loss, trap.kills
				trap.struck = kind
				trap.sprung <- from
				if loss == faulty.LostRequest {
					sim.stragglers = append(sim.stragglers, b)
				}
			}
			trap.seen[kind] = true
		})
	}
	return loss, kills
}

func (sim *simulation) interruptCommit(s fault) {
	random := rand.New(rand.NewPCG(sim.seed, uint64(s.at)))
	trap := &commitTrap{
		kinds: 1 + random.IntN(pick(random, 8, 24)), seen: map[string]bool{}, sprung: make(chan *faulty.Conn, 1),
		loss: pick(random, faulty.LostRequest, faulty.LostReply, faulty.LostReply, faulty.LateWrite), kills: random.IntN(3) > 0,
		cutOff: pick(random, 0, 3*time.Second, 20*time.Second, 40*time.Second),
	}
	if sim.on["sequences"] && random.IntN(2) == 0 {
		trap.focus, trap.kinds = pick(random, tallyType, "result del"), 1
	}
	sim.commitTrap.Store(trap)
	defer sim.commitTrap.CompareAndSwap(trap, nil)
	select {
	case conn := <-trap.sprung:
		sim.eventf("", "%s at a commit of %s, with a crash: %v", trap.loss, trap.struck, trap.kills)
		sim.count(fmt.Sprint(trap.loss, " at a commit"))
		sim.readAccounts()
		if !trap.kills && trap.cutOff > 0 {
			sim.drainInDoubt(conn, trap.cutOff)
		}
	case <-time.After(8 * time.Second):
	}
}

// deliverStragglers lets a request that seemed lost arrive at the worst time: just after a new owner's read.
func (sim *simulation) deliverStragglers() {
	var due, later []driver.Batch
	sim.locked(func() {
		for _, b := range sim.stragglers {
			if slices.ContainsFunc(b.Writes, sim.superseded) {
				due = append(due, b)
			} else {
				later = append(later, b)
			}
		}
		sim.stragglers = later
	})
	for _, b := range due {
		commit := sim.db.Commit
		if b.Writes[0].Transaction != "" {
			commit = sim.db.CommitAll
		}
		accepted := sim.Committing(b)
		err := commit(sim.ctx, b)
		if err == nil {
			accepted()
		}
	}
}

// drainInDoubt cuts a process off from the database, and takes its shards away meanwhile.
func (sim *simulation) drainInDoubt(conn *faulty.Conn, lasts time.Duration) {
	for node := range sim.nodes {
		if sim.cluster.App(node).conn == conn {
			sim.cluster.App(node).cutOff(time.Now().Add(lasts))
			_, end := sim.startProtocol("drain", fault{node: node})
			time.Sleep(lasts)
			end()
		}
	}
}

// readAccounts reads each account through each node.
func (sim *simulation) readAccounts() {
	for at := range accounts {
		view := func(ctx context.Context, a *app) error { return sim.view(ctx, a, &op{kind: "view", n: at}) }
		sim.background.Go(func() {
			for node := range sim.nodes {
				_ = sim.retry(at+node, 8*time.Second, false, view) // view reports what is wrong
			}
		})
	}
}
