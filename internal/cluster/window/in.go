package window

// An In is what a receiver knows of the messages of one sender. The zero In has seen none.
type In struct {
	upto uint64 // what the sender still keeps was seen up to here
	open Set    // seen, not handled yet
	told uint64 // the gap that the sender knows of, so that not every message behind it tells it again
}

// A Verdict is what to do with a message that came.
type Verdict uint8

// The verdicts.
const (
	New    Verdict = iota // take it: [In.Handled] must follow
	Repeat                // it was taken before: drop it
	Gap                   // something in front of it is missing: drop it, both will come again
)

// Arrive takes a message that came from the sender itself. after is the number of
// the message in front of it that the sender still kept; 0 for none.
func (in *In) Arrive(n, after uint64) Verdict {
	switch {
	case n <= in.upto:
		return Repeat
	case after > in.upto:
		return Gap
	}
	in.upto = n
	in.open.Add(n)
	return New
}

// Handled notes that a message need not come again.
func (in *In) Handled(n uint64) { in.open.Remove(n) }

// Missing gives the number from which on the sender has to send again, unless it
// was told so before.
func (in *In) Missing() (from uint64, tell bool) {
	from = in.upto + 1
	tell = in.told != from
	in.told = from
	return from, tell
}

// Asked answers a sender that keeps messages from first to last and has heard
// nothing for a while: done were handled; it should send again from that number on, 0 if
// all are here.
func (in *In) Asked(first, last uint64) (done []Range, again uint64) {
	if last > in.upto {
		again = in.upto + 1
		in.told = again
		last = in.upto
	}
	return in.open.Without(Range{first, last}), again
}

// Open is how many are in hand.
func (in *In) Open() uint64 { return in.open.Len() }
