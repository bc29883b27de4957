package driver

import (
	"errors"
	"time"

	"github.com/troupe-go/troupe/bench/work"
)

// Answers is one asker's reply channel in plain Go, with a timer that it reuses for each deadline.
type Answers[T any] struct {
	C     chan T
	timer *time.Timer
}

// NewAnswers returns one Answers for each of n askers.
func NewAnswers[T any](n int) []Answers[T] {
	all := make([]Answers[T], n)
	for i := range all {
		all[i] = Answers[T]{make(chan T, 1), time.NewTimer(work.Timeout)}
	}
	return all
}

// Wait returns the next answer.
func (a Answers[T]) Wait() (v T, err error) {
	a.timer.Reset(work.Timeout)
	select {
	case v = <-a.C:
		return v, nil
	case <-a.timer.C:
		return v, errors.New("no answer in time")
	}
}
