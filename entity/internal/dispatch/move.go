package dispatch

import (
	"errors"
	"fmt"
	"log/slog"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/store/driver"
)

// A move is what an entity tells itself while its shard is handed off. The shard carries it to the
// next owner, where it is the entity's first message.
type move struct {
	Table *live.Snapshot `cbor:"1,keyasint,omitempty"` // its connections, if it has any
	State *movedState    `cbor:"2,keyasint,omitempty"` // only with KeepOnMove
	Lost  bool           `cbor:"3,keyasint,omitempty"` // there should be a state, but it could not be sent
}

// A movedState is the state of an in-memory entity. Name is that of its version, so that another
// release can upcast it.
type movedState struct {
	Name string `cbor:"1,keyasint"`
	Data []byte `cbor:"2,keyasint"`
	Seq  int64  `cbor:"3,keyasint"`

	Timers []running.MovedTimer `cbor:"4,keyasint,omitempty"`
}

var moves = message.MustValue[move]()

// IsStatelessMove reports whether a message is a move with nothing that the next owner cannot
// rebuild. Its loss is then not worth a warning.
func IsStatelessMove(value any) bool {
	sent, ok := value.(message.Message)
	if !ok || sent.Method != message.MoveMethod {
		return false
	}
	m, _, err := moves.Decode(sent.Arg)
	return err == nil && m.State == nil
}

// movedStates returns nil unless the entity's state follows a move.
func (l *liveEntity) movedStates() *engine.StateCodec {
	if e := l.memory; e != nil {
		return e.host.movedStates
	}
	return nil
}

// depart sends the move. If that is too large, it leaves out the table, which the nodes can
// rebuild, or else the state.
func (l *liveEntity) depart() {
	h, states := l.host, l.movedStates()
	table := h.Tables.Take(l.actor.Name())
	tell := func(m move) error {
		return l.actor.Self().Tell(l.actor, message.Message{Method: message.MoveMethod, Arg: message.Encode(moves, m)})
	}
	if states != nil {
		name, data, err := states.EncodeState(l.memory.state)
		state := &movedState{name, data, l.memory.seq, l.memory.timers.Pack()}
		if err == nil {
			err = tell(move{Table: table, State: state})
			if err != nil && table != nil {
				err = tell(move{State: state})
			}
		}
		if err == nil {
			return
		}
		l.reportLost(err)
	}
	if table != nil || h.Type.Activate != nil && l.active {
		_ = tell(move{Table: table, Lost: states != nil}) // without it the connections get a reset, which is counted
	}
}

// arrive handles a move. The connections go on without a reset only if all has arrived, and both
// nodes agree on whether the type has OnConnect.
func (l *liveEntity) arrive(c *running.Call) error {
	first := !l.used
	l.used = true
	tables, id := l.host.Tables, l.actor.Name()
	m, _, err := moves.Decode(c.Message.Arg)
	if err == nil && m.State != nil {
		err = l.restoreState(m.State, first)
	}
	if err != nil {
		l.reportLost(err)
	}
	if !first {
		return nil
	}
	table := m.Table
	usable := table != nil && table.Admits == (l.host.Type.Admit != nil)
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
		l.host.Warnings.Warn("an entity has moved here and cannot be activated; its next call tries again", "activate", slog.Any("error", err))
	}
	return nil
}

// restoreState replaces the entity's state with the moved one. After another message it is too
// late, because that message's change would be lost.
func (l *liveEntity) restoreState(moved *movedState, first bool) error {
	switch {
	case !first:
		return errors.New("it has arrived after another message")
	case l.movedStates() == nil:
		return errors.New("the type lacks KeepOnMove on this node")
	}
	state, unknown, err := l.movedStates().DecodeState(moved.Name, moved.Data)
	if err != nil {
		return fmt.Errorf("decode it: %w", err)
	}
	if len(unknown) > 0 {
		l.host.UnknownFields("a moved state", unknown)
	}
	l.deactivate() // a remembered entity may have started without waiting for a message
	l.memory.state, l.memory.seq = state, moved.Seq
	l.memory.timers.Resume(l.actor, moved.Timers)
	return nil
}

func (l *liveEntity) reportLost(err error) {
	l.host.Meter.DroppedMoves.Add(1)
	l.host.Warnings.Warn("an entity's state has not followed its move", "move", slog.String("entity", l.actor.Self().String()), slog.Any("error", err))
}
