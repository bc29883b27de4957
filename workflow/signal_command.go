package workflow

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/deliver"
)

// A signal from the inbox that finds no room is tried again for a while, and is then a dead letter.
const (
	postponeBy  = 5 * time.Second
	postponeFor = time.Hour
)

// A signalCommand is a command that brings a signal.
type signalCommand command

type signalOrStart struct {
	Input   []byte      `cbor:"1,keyasint"`
	Signal  storedEvent `cbor:"2,keyasint"`
	Empties []byte      `cbor:"3,keyasint,omitempty"` // of Input
}

// A receipt answers a signal. If one of the run's timers was due, the run may be about to end
// without the signal, and Token identifies that for [verdictOn].
type receipt struct {
	Token uint64 `cbor:"1,keyasint,omitempty"`
	At    int64  `cbor:"2,keyasint,omitempty"`
}

// startsNext reports whether the signal starts the run that follows a finished one.
func (s signalCommand) startsNext() bool {
	return s.h.status.Finished() && s.m.declared.Load().startOnSignal
}

func (s signalCommand) signal(stored storedEvent) (receipt, error) {
	starts := s.startsNext()
	if starts {
		if err := renewal(s).nextAsBefore(); err != nil {
			return receipt{}, err
		}
	}
	return s.accept(stored.signal(), starts)
}

func (s signalCommand) signalOrStart(r signalOrStart) (_ receipt, err error) {
	input, starts := payload{r.Input, r.Empties}, s.h.status == "" || s.startsNext()
	if s.startsNext() {
		err = renewal(s).next(input)
	} else if starts {
		err = s.startFirst(input)
	}
	if err != nil {
		return receipt{}, err
	}
	return s.accept(r.Signal.signal(), starts)
}

func (s signalCommand) startFirst(input payload) error {
	err := command(s).create(input)
	if err == nil {
		command(s).schedule()
	}
	return err
}

// accept stores a signal. One that has started the run does not count against maxSignals, or the signals that
// a run has left could keep the next from starting.
func (s signalCommand) accept(m signalMessage, hasStarted bool) (r receipt, _ error) {
	c := command(s)
	if err := c.checkOpen(); err != nil {
		return r, err
	}
	direct := c.stored() == nil
	tooMany := direct && !hasStarted && len(s.h.signals.kinds[m.Name].entries) >= maxSignals
	if tooMany || !s.h.signals.hasRoom(m.Name) {
		return r, s.postpone(m, direct)
	}
	mayBeLeft := awaits(s.h, m.Name) && overdue(s.h, s.at) && !s.m.declared.Load().startOnSignal
	if direct && mayBeLeft {
		r = receipt{mathrand.Uint64() | 1, s.at}
	}
	e := &signalled{header: header{At: c.arrival()}, Name: m.Name, Value: m.Value, Codec: m.Codec, Receipt: r.Token}
	if hasStarted && s.m.declared.Load().startOnSignal {
		e.Inherited = len(s.h.signals.kinds[m.Name].entries) + 1
	}
	c.emit(e)
	c.wake()
	return r, nil
}

// postpone has a signal that finds no room tried again, or returns [ErrFull].
func (s signalCommand) postpone(m signalMessage, direct bool) error {
	if m.Postponed == 0 {
		m.Postponed = s.at
	}
	if direct || s.at-m.Postponed > postponeFor.Microseconds() {
		q := &s.h.signals
		return fmt.Errorf("%w: %d signals %q wait, and all have %d bytes", ErrFull, len(q.kinds[m.Name].entries), m.Name, q.bytes)
	}
	s.m.kind.signalFor(m).Remind(s.c, signalReminder+rand.Text(), deliver.After(postponeBy), m.encode())
	return nil
}

// awaits reports whether a wait for a kind of signal is pending.
func awaits(h *history, name string) bool {
	for _, s := range h.open {
		if s.Kind == KindSignal && s.awaited() == name {
			return true
		}
	}
	return false
}

// overdue reports whether a timer was due by a time, and an execution is about to end it.
func overdue(h *history, by int64) bool {
	for _, s := range h.open {
		if due := s.timerDue(); due != 0 && due <= by && due >= h.executions.suspended.At {
			return h.status == Running || h.status == Waiting
		}
	}
	return false
}

// verdictOn reports whether the run has got past the timers that were due at a signal's arrival. It
// returns [ErrFinished] if the run has ended without the signal.
func verdictOn(h *history, r receipt) (settled bool, _ error) {
	if h.status.Finished() && slices.ContainsFunc(h.signals.all(), func(e *signalled) bool { return e.Receipt == r.Token }) {
		return true, ErrFinished
	}
	return !overdue(h, r.At), nil
}
