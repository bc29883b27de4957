package pgmeter

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// An alarm sleeps on a timerfd. time.Sleep will not do: on Linux an idle Go process waits in whole
// milliseconds, so any network event during a sleep of 1 ms prolongs it by up to 1 ms more.
type alarm struct {
	fd   int // of file, whose method Fd may make it blocking
	file *os.File
}

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{}, err
	}
	return alarm{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

func (a alarm) sleep(d time.Duration) error {
	if d <= 0 {
		return nil // zero would disarm the timer
	}
	err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
	if err != nil {
		return err
	}
	var expirations [8]byte
	_, err = a.file.Read(expirations[:])
	return err
}

func (a alarm) close() { _ = a.file.Close() } // it has no data to lose
