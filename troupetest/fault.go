package troupetest

import (
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/internal/storage/faulty"
)

// An extent is the size of a run up to Settle. A moment is the end of a request, a method, a step or a task, or the start of a
// commit. It lies between an effect and its record, so most faults begin at one, on its node.
type extent struct {
	moments  int
	duration time.Duration
}

type fault struct {
	faultKind
	moment int // counts from 1; if it is 0, the fault begins at a time on any node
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
			f.moment = 1 + int(place*float64(over.moments))
		}
		faults = append(faults, f)
	}
	return faults
}
