package scheduler

import (
	"fmt"
	"maps"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

type taskFunc func()

func (f taskFunc) Run() bool { f(); return false }

// notedDuties records when a helper has first made each call.
type notedDuties struct {
	began   time.Time
	onFlush func()

	mu    sync.Mutex
	calls map[string]time.Duration
}

func (d *notedDuties) note(call string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.calls[call]; !known {
		d.calls[call] = time.Since(d.began)
	}
}

func (d *notedDuties) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(maps.Clone(d.calls))
}

func (d *notedDuties) Hold()    { d.note("hold") }
func (d *notedDuties) Release() { d.note("release") }
func (d *notedDuties) Replace() { d.note("replace") }
func (d *notedDuties) Flush()   { d.note("flush"); d.onFlush() }

func withHelper(t *testing.T, f func(*testing.T, *Scheduler, *Helper, *notedDuties)) {
	synctest.Test(t, func(t *testing.T) {
		s, d := New(), &notedDuties{began: time.Now(), onFlush: func() {}, calls: map[string]time.Duration{}}
		f(t, s, s.NewHelper(d), d)
		time.Sleep(time.Hour)
		s.Close()
		<-s.Done()
	})
}

// The first task makes the second ready, and then does what the case says.
func TestAShiftEndsWhateverBlocks(t *testing.T) {
	nothing, block := func() {}, func() { time.Sleep(time.Second) }
	for name, c := range map[string]struct {
		queueing, turn, flush func()
		want                  string
	}{
		"nothing":      {nothing, nothing, nothing, "map[flush:0s hold:0s replaced false:0s second:0s]"},
		"a long turn":  {nothing, func() { time.Sleep(helpFor) }, nothing, "map[flush:500µs hold:0s replaced false:500µs second:500µs]"},
		"the queueing": {block, nothing, nothing, "map[hold:0s release:1ms replaced false:1s second:1ms]"},
		"a turn":       {nothing, block, nothing, "map[hold:0s release:1ms replace:1ms replaced true:1s second:1ms]"},
		"the flush":    {nothing, nothing, block, "map[flush:0s hold:0s release:1ms replace:1ms replaced true:1s second:0s]"},
		"Goexit":       {nothing, runtime.Goexit, nothing, "map[first again:1ms hold:0s release:1ms replace:1ms second:1ms]"},
	} {
		t.Run(name, func(t *testing.T) {
			withHelper(t, func(t *testing.T, s *Scheduler, h *Helper, d *notedDuties) {
				d.onFlush = c.flush
				hasRun := false
				first := func() {
					if hasRun {
						d.note("first again")
						return
					}
					hasRun = true
					s.Ready(&Task{Runner: taskFunc(func() { d.note("second") })}, false)
					c.turn()
				}
				go func() {
					if !h.Begin() {
						t.Error("the first shift has not begun")
					}
					s.Ready(&Task{Runner: taskFunc(first)}, false)
					c.queueing()
					d.note(fmt.Sprint("replaced ", h.Work()))
				}()
				time.Sleep(time.Minute)
				if got := d.String(); got != c.want {
					t.Errorf("got  %s\nwant %s", got, c.want)
				}
			})
		})
	}
}

// countShifts makes a task ready every millisecond for 100 seconds, unless turn is nil.
func countShifts(s *Scheduler, h *Helper, turn func(number int)) (shifts int) {
	for i := range 100_000 {
		hasBegun := h.Begin()
		if turn != nil {
			s.Ready(&Task{Runner: taskFunc(func() { turn(i) })}, false)
		}
		if hasBegun {
			shifts++
			go h.Work()
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
	}
	return shifts
}

func TestShiftsThatDoNotPayAreRare(t *testing.T) {
	for name, c := range map[string]struct {
		turn        func(int)
		least, most int
	}{
		"quick turns":            {func(int) {}, 100_000, 100_000},
		"no tasks":               {nil, 300, 500},
		"each turn blocks":       {func(int) { time.Sleep(time.Second) }, 300, 500},
		"each tenth turn blocks": {func(i int) { time.Sleep(time.Duration(i%10/9) * time.Second) }, 1000, 6000},
	} {
		t.Run(name, func(t *testing.T) {
			withHelper(t, func(t *testing.T, s *Scheduler, h *Helper, _ *notedDuties) {
				if shifts := countShifts(s, h, c.turn); shifts < c.least || shifts > c.most {
					t.Errorf("got %d shifts, want %d to %d", shifts, c.least, c.most)
				}
			})
		})
	}
}

// The timer wakes no worker if it ends a shift while the helper has locked the only queue with tasks.
// The first task leaves the scheduler in that state, and the second is the one that the helper was taking.
func TestAHelperThatLosesItsShiftWhileTakingATaskWakesAWorker(t *testing.T) {
	withHelper(t, func(t *testing.T, s *Scheduler, h *Helper, d *notedDuties) {
		h.Begin()
		for _, turn := range []taskFunc{
			func() { s.searching.Store(false) },
			func() { time.Sleep(time.Second) },
			func() { d.note("third") },
		} {
			s.queues.push(0, &Task{Runner: turn}, false)
		}
		h.Work()
		if got, want := d.String(), "map[hold:0s release:1ms replace:1ms third:0s]"; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

// A turn that computes holds up the timer, which is imitated here by stopping it.
func TestTurnsThatHoldUpTheTimerTakeLittleOfTheTime(t *testing.T) {
	for turn, most := range map[time.Duration]time.Duration{3 * time.Millisecond: 400 * time.Millisecond, 20 * time.Millisecond: 20 * time.Millisecond} {
		withHelper(t, func(t *testing.T, s *Scheduler, h *Helper, _ *notedDuties) {
			var delay time.Duration
			for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
				if hasBegun := h.Begin(); hasBegun {
					h.timer.Stop()
					s.Ready(&Task{Runner: taskFunc(func() { time.Sleep(turn) })}, false)
					h.Work()
					delay += turn
				}
			}
			if delay == 0 || delay > most {
				t.Errorf("turns of %v have delayed others by %v in a minute, want at most %v", turn, delay, most)
			}
		})
	}
}
