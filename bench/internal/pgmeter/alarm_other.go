//go:build !linux

package pgmeter

import "time"

// An alarm sleeps with the precision of the runtime's timers.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }

func (alarm) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (alarm) close() {}
