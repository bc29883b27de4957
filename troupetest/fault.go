package troupetest

import (
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/storage/faulty"
)

// A phase is a kind of moment. Most faults begin at a moment, on its node.
type phase int

const (
	beforeCommit phase = iota // the end of a request, a method, a step or a task, or the start of a commit
	beforeEffect              // the start of a step, a task or an AfterCommit function
)

// An extent is the size of a run up to Settle.
type extent struct {
	moments  [2]int // by phase
	effects  int    // the steps and tasks whose attempts could run out
	duration time.Duration
}

type fault struct {
	faultKind
	phase  phase
	moment int // counts from 1; if it is 0, the fault begins at a time on any node
	effect int // if it is not 0, the fault is only that the attempts of this step or task run out
	at     time.Duration
	lasts  time.Duration
}

type faultKind struct {
	text  string
	begin func(p *process, until time.Time) // must not block
}

var crash = faultKind{"crashes", func(p *process, _ time.Time) { p.kill() }}

// faultKinds has a crash several times, because only that separates an effect from its commit for good.
var faultKinds = []faultKind{
	crash, crash, crash, crash,
	{"crashes once its next commit is stored", atNextCommit(faulty.LostReply, true)},
	{"crashes, and its next commit arrives late", atNextCommit(faulty.LateWrite, true)},
	{"loses its next commit", atNextCommit(faulty.LostRequest, false)},
	{"loses the reply to its next commit", atNextCommit(faulty.LostReply, false)},
	{"gets an error for its next commit, which arrives late", atNextCommit(faulty.LateWrite, false)},
	{"leaves", func(p *process, _ time.Time) { go p.leave() }},
	{"is cut off from the other nodes", (*process).partition},
	{"is cut off from the store", func(p *process, until time.Time) { p.conn.CutOff(until) }},
	{"and all others lose the store", func(p *process, until time.Time) { p.of.db.Failover(until) }},
	{"and all others have a slow store", func(p *process, until time.Time) { p.of.db.Begin(faulty.Slow, until) }},
	{"passivates its entities whenever they are idle", func(p *process, until time.Time) { go p.passivate(until) }},
	{"or another loses its next answer to a client", func(p *process, _ time.Time) { p.of.loseAnswer.Store(true) }},
}

func atNextCommit(loss faulty.Fault, kills bool) func(*process, time.Time) {
	return func(p *process, until time.Time) {
		p.of.db.Set(faulty.Trap{Of: p.conn, At: faulty.Commit, Until: until, Loss: loss, Kills: kills})
	}
}

// plan spreads a seed's faults over the extent of the run without faults. Seed 0 has none.
func plan(seed int, over extent) (faults []fault) {
	if seed == 0 {
		return nil
	}
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	for range 2 + random.IntN(3) {
		f, place := fault{faultKind: faultKinds[random.IntN(len(faultKinds))]}, random.Float64()
		f.lasts = [...]time.Duration{time.Second, time.Second, 4 * time.Second, 12 * time.Second, 35 * time.Second}[random.IntN(5)]
		f.at = time.Duration(place * float64(over.duration))
		if random.IntN(5) > 0 {
			f.moment = 1 + int(place*float64(over.moments[beforeCommit]))
		}
		faults = append(faults, f)
	}
	if n := over.moments[beforeEffect]; seed%4 == 0 && n > 0 { // these seeds take the effects in turn
		early := faultKind{"crashes before its next effect", crash.begin}
		faults = append(faults, fault{faultKind: early, phase: beforeEffect, moment: 1 + seed/4%n})
	}
	return faults
}
