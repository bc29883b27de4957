package extension

// Unanswered is the failure of an ask that a node has given up on the way to its recipient, while that failure travels to
// an asker on another node. Package wire encodes the distinction, and the asker's node removes the wrapper. The asker
// therefore never holds one, and cannot pass the distinction on to a caller of its own.
type Unanswered struct{ Err error }

func (u Unanswered) Error() string { return u.Err.Error() }

// Unwrap returns the reason why no answer comes.
func (u Unanswered) Unwrap() error { return u.Err }

// An UnansweredCarrier is one of Troupe's own implementations of wire.Replier, whose Fail takes an [Unanswered].
// An application's replier gets the plain error.
type UnansweredCarrier interface{ CarriesUnanswered() }
