package entity

import (
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// A memoryEntity is an in-memory entity that counts its methods, so that it can be watched.
type memoryEntity struct {
	host    *host
	state   any
	seq     int64
	deleted int64 // the sequence number of the last deletion, or 0
	timers  keptTimers
	watched bool
}

// newMemoryEntity counts from the time in microseconds, so that the cursors of other incarnations do not match.
func newMemoryEntity(h *host, state any) *memoryEntity {
	e := &memoryEntity{host: h, state: state, seq: max(time.Now().UnixMicro(), h.waiters.lastSeq.Load()+1)}
	if h.of.settings.keepTimers {
		e.timers = keptTimers{}
	}
	return e
}

func (e *memoryEntity) handle(c *call) {
	view, watches := strings.CutPrefix(c.message.Method, watchPrefix)
	switch m := e.host.of.method(c.message.Method); {
	case m == nil && watches:
		c.message.Method = view
		e.watch(c)
	case m == nil || m.view:
		e.host.handleInMemory(e.state, c, e.host.invoke)
	default:
		e.run(c, e.host.invoke)
	}
}

// run runs a method. One that fails counts too, because its changes stay.
func (e *memoryEntity) run(c *call, invoke func(any, *call) ([]byte, error)) {
	seq := e.change(c.actor.Name())
	if e.host.of.isLive() {
		c.seq, c.timers = seq, e.timers
	}
	succeeded := e.host.handleInMemory(e.state, c, invoke)
	if succeeded && c.deleted {
		e.deleted = e.seq
		clear(e.timers)
		forgetInMemory(e, c.actor)
	}
}

// change returns the next sequence number. The watchers ask again, and are answered after the current message.
func (e *memoryEntity) change(id string) int64 {
	e.seq++
	e.host.waiters.wake(id)
	return e.seq
}

func (e *memoryEntity) watch(c *call) {
	e.watched = true
	r, err := e.host.watchRequestOf(c)
	var data []byte
	switch {
	case err != nil:
	case r.After == e.seq:
		err = e.host.waiters.add(c.actor.Name(), c.message.reply)
		if err == nil {
			return
		}
	case 0 < r.After && r.After < e.deleted:
		data, err = answerWatch(e.host.invoke, e.state, c, r, change{Seq: e.seq, Deleted: e.deleted})
	default:
		data, err = answerWatch(e.host.invoke, e.state, c, r, change{Seq: e.seq})
	}
	c.reply(data, err)
}

// stop has the watchers ask the next incarnation. After a passivation they wait for that to start, or evictions would never end.
func (e *memoryEntity) stop(id string, reason actor.StopReason) {
	e.host.waiters.raiseSeq(e.seq)
	if reason != actor.Passivated {
		e.host.waiters.wake(id)
	}
}
