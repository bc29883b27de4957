package membership

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/downing"
)

// A decision is what the resolver wants the log to name. The zero value is none.
type decision struct {
	down     []member.ID
	turn     turn
	giveUpAt time.Time // zero if this node may wait for the store as long as it takes
}

// A turn says whether a decision may be written. The smaller side lets the larger one go first.
//
//	awaited -> granted  the delay is over
//	awaited -> refused  the store takes no writes, or the other side keeps its priority
type turn uint8

const (
	noDecision turn = iota
	awaited
	granted
	refused
)

// newDecision plans how long to try. A member that is not established cannot apply a verdict, and must
// hope that another one on its side does. It tries that only on the larger side.
func newDecision(down []member.ID, a downing.Acquire, established bool) decision {
	switch {
	case a.Patient:
		return decision{down: down, turn: awaited}
	case established:
		return decision{down: down, turn: awaited, giveUpAt: a.At.Add(downing.AskWithin)}
	default:
		return decision{down: down, turn: refused}
	}
}

func (d *decision) answer(hasTurn bool) {
	switch {
	case d.turn != awaited:
	case hasTurn:
		d.turn = granted
	default:
		d.turn = refused
	}
}

// wanted returns the members to propose now.
func (d *decision) wanted(now time.Time) []member.ID {
	if d.turn != granted || timing.Due(d.giveUpAt, now) {
		return nil
	}
	return slices.Clone(d.down)
}
