package extension

// Unanswered is the failure of an ask that its recipient has not answered, on its way to an asker on another node.
// Package wire encodes the distinction, and the asker's node removes the wrapper. User code therefore never holds one,
// and cannot pass the distinction on to a caller of its own.
type Unanswered struct{ Err error }

func (u Unanswered) Error() string { return u.Err.Error() }

// Unwrap returns the reason why no answer comes.
func (u Unanswered) Unwrap() error { return u.Err }

// A Failer is an actor.Responder or a wire.Replier.
type Failer interface{ Fail(error) error }

// FailUnanswered fails an ask that will not be answered. Only Troupe's own failers can tell the asker that err is no
// answer. Any other one gets err as it is.
func FailUnanswered(to Failer, err error) error {
	if own, ok := to.(interface{ FailUnanswered(Unanswered) error }); ok {
		return own.FailUnanswered(Unanswered{err})
	}
	return to.Fail(err)
}
