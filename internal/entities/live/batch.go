package live

import "time"

const (
	// maxBatchTime is how long further admissions may delay the presence function.
	maxBatchTime = 250 * time.Millisecond
	// pausePerHundred is the pause after the presence function, for each 100 connections. The cost
	// of a list grows with its length, and so a large entity collects more changes for the next one.
	pausePerHundred = 5 * time.Millisecond
)

// A batch is a series of admissions that share one run of the presence function.
type batch struct {
	endsAt time.Time // zero between two batches
	nextAt time.Time // the earliest start of the next batch
}

// note records the step that an entity is about to take, which may be nil.
func (b *batch) note(s *step, now time.Time, connections int) {
	switch {
	case s == nil:
		b.endsAt = time.Time{}
	case !s.admission:
		*b = batch{nextAt: now.Add(time.Duration(connections/100) * pausePerHundred)}
	case b.endsAt.IsZero():
		b.endsAt = now.Add(maxBatchTime)
	}
}
