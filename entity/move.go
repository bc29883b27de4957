package entity

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/store/driver"
)

// A move is what an entity tells itself while its shard is handed off. It is the first message of its next incarnation.
type move struct {
	Table *live.Snapshot `cbor:"1,keyasint,omitempty"`
	State *movedState    `cbor:"2,keyasint,omitempty"`
	Lost  bool           `cbor:"3,keyasint,omitempty"` // there should be a state
}

type movedState struct {
	Name string `cbor:"1,keyasint"`
	Data []byte `cbor:"2,keyasint"`
	Seq  int64  `cbor:"3,keyasint"`

	Timers []movedTimer `cbor:"4,keyasint,omitempty"`
}

var moves = mustValue[move]()

// isStatelessMove reports whether a message is a move with nothing that the next incarnation cannot rebuild.
func isStatelessMove(message any) bool {
	sent, ok := message.(Message)
	if !ok || sent.Method != moveMethod {
		return false
	}
	m, _, err := moves.Decode(sent.Arg)
	return err == nil && m.State == nil
}

// depart sends the move. If that is too large, it leaves out the table, which the nodes can rebuild, or else the state.
func depart(l *liveEntity) {
	h := l.host
	table := h.live.tables.Take(l.actor.Name())
	tell := func(m move) error {
		return l.actor.Self().Tell(l.actor, Message{Method: moveMethod, Arg: encode(moves, m)})
	}
	if h.movedStates != nil {
		name, data, err := h.movedStates.EncodeState(l.memory.state)
		state := &movedState{name, data, l.memory.seq, packTimers(l.memory.timers)}
		if err == nil {
			err = tell(move{Table: table, State: state})
			if err != nil && table != nil {
				err = tell(move{State: state})
			}
		}
		if err == nil {
			return
		}
		reportLost(l, err)
	}
	if table != nil || h.of.activate != nil && l.active {
		_ = tell(move{Table: table, Lost: h.movedStates != nil}) // without it the connections get a reset, which is counted
	}
}

// arrive handles a move.
func arrive(l *liveEntity, c *call) error {
	first := !l.used
	l.used = true
	tables, id := l.host.live.tables, l.actor.Name()
	m, _, err := moves.Decode(c.message.Arg)
	if err == nil && m.State != nil {
		err = restoreState(l, m.State, first)
	}
	if err != nil {
		reportLost(l, err)
	}
	if !first {
		return nil
	}
	table := m.Table
	usable := table != nil && table.Admits == (l.host.of.admit != nil)
	if usable {
		tables.Restore(id, table)
	}
	switch {
	case !usable || m.Lost || err != nil:
		tables.Restart(id, driver.Epoch{})
	case l.memory != nil && m.State == nil:
		tables.Relist(id)
	}
	if err := l.activate(nil); err != nil {
		l.host.warnings.Warn("an entity has moved here and cannot be activated; its next call tries again", "activate", slog.Any("error", err))
	}
	return nil
}

func restoreState(l *liveEntity, moved *movedState, first bool) error {
	switch {
	case !first:
		return errors.New("it has arrived after another message")
	case l.host.movedStates == nil:
		return errors.New("the type lacks KeepOnMove on this node")
	}
	state, unknown, err := l.host.movedStates.DecodeState(moved.Name, moved.Data)
	if err != nil {
		return fmt.Errorf("decode it: %w", err)
	}
	if len(unknown) > 0 {
		l.host.unknownFields("a moved state", unknown)
	}
	l.deactivate() // a remembered entity may have started without waiting for a message
	l.memory.state, l.memory.seq = state, moved.Seq
	resumeTimers(l.memory.timers, l.actor, moved.Timers)
	return nil
}

func reportLost(l *liveEntity, err error) {
	l.host.live.meter.DroppedMoves.Add(1)
	l.host.warnings.Warn("an entity's state has not followed its move", "move", slog.String("entity", l.actor.Self().String()), slog.Any("error", err))
}
