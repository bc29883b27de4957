package shard

import "slices"

// How much is kept of the answers that one sender's asks of one shard have had.
const (
	maxAnswers = 64
	maxAnswer  = 4 << 10 // bytes of one
)

// An answer was given to an ask that its sender keeps. It confirms the request by
// itself, so the request is confirmed in no other way, and stays open here, as long as
// the answer can be given again: if a link has lost it the sender, which waits, sends
// the request again or asks what became of it.
type answer struct {
	number uint64
	ask    *asked
}

// reserveAnswer gives the ask of a ticket its place among the answers before there is
// one, if a place is free. Its entity then has nothing to report, which spares most asks
// a second visit to the slot. The slot's lock is held, as for all that follows.
func (from *inbound[M]) reserveAnswer(t *ticket[M]) {
	if t.ask != nil && len(from.answers) < maxAnswers {
		t.ask.reserved.Store(true)
		from.answers = append(from.answers, answer{t.number, t.ask})
	}
}

// keepAnswer keeps an answer that was given, in place of the oldest if there are many.
func (from *inbound[M]) keepAnswer(a answer) {
	if !a.ask.repeatable() {
		from.in.Handled(a.number)
		return
	}
	if a.ask.reserved.Swap(false) {
		return
	}
	if len(from.answers) == maxAnswers {
		// One that is not handled yet loses only its place, and comes here when it is.
		if oldest := from.answers[0]; !oldest.ask.reserved.Swap(false) {
			from.in.Handled(oldest.number)
		}
		from.answers = slices.Delete(from.answers, 0, 1)
	}
	from.answers = append(from.answers, a)
}

// forgetAnswers forgets those to requests that the sender does not keep any more:
// from one number up to before another.
func (from *inbound[M]) forgetAnswers(lo, hi uint64) {
	if lo >= hi {
		return
	}
	kept := from.answers[:0]
	for _, a := range from.answers {
		if lo <= a.number && a.number < hi {
			from.in.Handled(a.number)
		} else {
			kept = append(kept, a)
		}
	}
	clear(from.answers[len(kept):])
	from.answers = kept
}

// answerAgain gives the answers to the requests from one number to another once more.
func (from *inbound[M]) answerAgain(first, last uint64) {
	for _, a := range from.answers {
		if first <= a.number && a.number <= last && a.ask.repeatable() {
			a.ask.repeat()
		}
	}
}
