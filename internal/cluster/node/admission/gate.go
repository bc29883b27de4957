package admission

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/storage/storeuse"
	"github.com/troupe-go/troupe/store"
)

const (
	requestTimeout = 3 * time.Second
	maxPeers       = 1024 // with a task in progress
	maxChecks      = 3    // of members at a time: one proof is enough
)

// Config configures a Gate.
type Config struct {
	Cluster string
	Store   store.Store // or nil
	Private bool        // the store is not meant to be shared
	Use     *storeuse.Use
	Deliver func(gossip.Received) // to the membership; must not block
}

// A Gate is safe for concurrent use.
type Gate struct {
	env      *node.Env
	cfg      Config
	port     *mux.Port
	warnings *drops.Log
	checks   chan struct{} // has an element for each member that is being checked
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup

	mu        sync.Mutex
	tasks     map[task]bool
	questions map[chan message]question // each gets its answer
	arrival   arrival
	contact   contact
	unproven  member.Wait // of the last check without a result
}

// A task is the work for one peer. Messages that the peer repeats meanwhile start no other.
type task struct {
	peer member.ID
	kind taskKind
}

type taskKind int

const (
	checkingMember taskKind = iota
	answeringJoiner
)

// New opens the gate's port.
func New(env *node.Env, ports *mux.Mux, cfg Config) *Gate {
	g := &Gate{env: env, cfg: cfg, warnings: drops.NewLog(env.Log), checks: make(chan struct{}, maxChecks), tasks: map[task]bool{}, questions: map[chan message]question{}}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.port = ports.MustOpen("troupe.admission", g, true)
	return g
}

// Close ends the gate's tasks and waits for them.
func (g *Gate) Close() {
	g.locked(g.cancel) // so that no task starts later
	g.work.Wait()
}

// Filter delivers a message of the membership, at once or after a check. It does not block.
func (g *Gate) Filter(in gossip.Received) {
	request, isRequest := in.Msg.(gossip.InitJoin)
	if isRequest && isFromOldRelease(request) && g.joined() {
		g.refuseOldRelease(in, request)
		return
	}
	ack, isAck := in.Msg.(gossip.InitJoinAck)
	isOffer := isAck && ack.Refusal == ""
	if isOffer && g.cfg.Store != nil && !g.joined() {
		g.noteContact(ack)
		g.start(task{in.From, checkingMember}, func() { g.checkMember(in, ack) })
		return
	}
	g.cfg.Deliver(in)
}

// start runs a task, unless it is in progress.
func (g *Gate) start(t task, run func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil || g.tasks[t] {
		return
	}
	if len(g.tasks) >= maxPeers {
		g.env.Drops.Add(node.DropMembershipBusy)
		return
	}
	g.tasks[t] = true
	g.work.Go(func() {
		run()
		g.locked(func() { delete(g.tasks, t) })
	})
}

func (g *Gate) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *Gate) joined() bool { return g.env.Joined() }

func (g *Gate) isMember(id member.ID) bool { return !member.Absent(g.env.View(), id) }
