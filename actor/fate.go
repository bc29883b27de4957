package actor

import (
	"errors"
	"reflect"
)

// Fate is the outcome of a request whose ask ended without a reply.
type Fate uint8

// The fates.
const (
	// Unknown means that the request may have been handled, or may still be. A retry can apply it twice.
	Unknown Fate = iota
	// NotHandled means that the request was not and will not be handled. A retry is safe.
	NotHandled
	// Handled means that the recipient has handled the request without replying.
	Handled
)

// String describes the outcome.
func (f Fate) String() string {
	switch f {
	case NotHandled:
		return "not handled"
	case Handled:
		return "handled, unanswered"
	default:
		return "perhaps handled"
	}
}

// The marks by which a fate travels with an error: [errors.Is] finds them on every node.
const (
	// ErrNotHandled marks the error of a request that was not and will not be handled.
	ErrNotHandled = Error("actor: the message was not handled")
	// ErrHandled marks the error of a request that was handled, and not answered.
	ErrHandled = Error("actor: the message was handled")
)

// withFate marks err with the outcome of the message that it is about; actorhook.Fated has the rules.
func withFate(err error, f Fate) error {
	if f == Handled || wrapsAsk(err) {
		err = withoutOutcome(err)
	}
	switch {
	case err == nil || f == Unknown || FateOf(err) != Unknown:
		return err
	case f == NotHandled:
		return &fated{err, ErrNotHandled}
	default:
		return &fated{err, ErrHandled}
	}
}

// FateOf reads the mark of an error, which may have come from another node.
func FateOf(err error) Fate {
	switch {
	case errors.Is(err, ErrNotHandled):
		return NotHandled
	case errors.Is(err, ErrHandled):
		return Handled
	default:
		return Unknown
	}
}

// fated is an error with a mark that its text does not show.
type fated struct {
	err  error
	mark Error
}

func (f *fated) Error() string   { return f.err.Error() }
func (f *fated) Unwrap() []error { return []error{f.err, f.mark} }

func wrapsAsk(err error) bool {
	var ask *AskError
	return errors.As(err, &ask)
}

// withoutOutcome hides the outcomes in an error made by user code. They describe requests that the
// actor sent, not the one it received. An error without any is returned unchanged.
func withoutOutcome(err error) error {
	if FateOf(err) == Unknown && !wrapsAsk(err) {
		return err
	}
	return &nested{err}
}

// nested shows everything in err to errors.Is and errors.As except outcome marks and AskErrors.
// It has no Unwrap method, which would expose them.
type nested struct{ err error }

func (n *nested) Error() string { return n.err.Error() }

// Nested lets package wire find the causes to send to another node.
func (n *nested) Nested() error { return n.err }

func (n *nested) Is(target error) bool {
	if target == ErrNotHandled || target == ErrHandled || target == ErrUnhandled {
		return false
	}
	return errors.Is(n.err, target)
}

func (n *nested) As(target any) bool {
	into := reflect.ValueOf(target).Elem()
	found := reflect.New(into.Type())
	if !errors.As(n.err, found.Interface()) {
		return false
	}
	if _, ask := found.Elem().Interface().(*AskError); ask {
		return false
	}
	into.Set(found.Elem())
	return true
}
