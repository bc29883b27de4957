package dad

import "slices"

// MaxBatch is the most messages that one joke is about. With so many, Dad does not wait for silence.
const MaxBatch = 1000

// A batch holds messages in the order in which they were said. That restores each sender's order when
// a successor gets messages from his predecessor and from the senders at once.
type batch []Said

func (b *batch) add(m Said) {
	i := len(*b)
	for i > 0 && (*b)[i-1].At.After(m.At) {
		i--
	}
	*b = slices.Insert(*b, i, m)
}

// take removes and returns the messages for one joke.
func (b *batch) take() batch {
	taken := slices.Clone((*b)[:min(len(*b), MaxBatch)])
	*b = slices.Delete(*b, 0, len(taken))
	return taken
}

func (b *batch) putBack(taken batch) { *b = slices.Concat(taken, *b) }
