package shard

import (
	"time"

	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// loads measures the shards that are hosted here. The loop's.
type loads struct {
	due      time.Time
	readings map[string]*reading
}

const (
	// measureEvery is how often loads are read and told.
	measureEvery = 5 * time.Second
	// loadOver is the time over which rates are averaged.
	loadOver = time.Minute
)

// measuredBy reports whether a strategy may read loads: the user's own may.
func measuredBy(s placement.Strategy) bool {
	switch s := s.(type) {
	case nil, placement.LeastShards, placement.LeastShardsLegacy, placement.ConsistentHashing, placement.Together:
		return false
	case placement.External:
		return measuredBy(s.Otherwise)
	}
	return true
}

func newLoads(s placement.Strategy) *loads {
	if !measuredBy(s) {
		return nil
	}
	return &loads{readings: map[string]*reading{}}
}

// wake is when the loads are to be read; zero for never.
func (l *loads) wake() time.Time {
	if l == nil {
		return time.Time{}
	}
	if l.due.IsZero() {
		l.due = time.Now().Add(measureEvery)
	}
	return l.due
}

// A reading is what is known of the load of one tenure.
type reading struct {
	epoch           protocol.Epoch
	began, at       time.Time
	messages, bytes uint64  // of the meter, then
	perS, bytesPerS float64 // averages
}

// read takes in where the meter stands. Averages are over all of the tenure, once
// that is longer than loadOver over about as long.
func (r *reading) read(now time.Time, messages, bytes uint64) {
	dt := now.Sub(r.at).Seconds()
	if dt <= 0 {
		return
	}
	weight := dt / min(now.Sub(r.began).Seconds(), max(loadOver.Seconds(), dt))
	r.perS += weight * (float64(messages-r.messages)/dt - r.perS)
	r.bytesPerS += weight * (float64(bytes-r.bytes)/dt - r.bytesPerS)
	r.at, r.messages, r.bytes = now, messages, bytes
}

func (r *reading) load(shard string) protocol.Load {
	return protocol.Load{
		Shard: shard, Messages: uint64(1000 * r.perS), Bytes: uint64(1000 * r.bytesPerS),
		Seconds: uint64(r.at.Sub(r.began).Seconds()),
	}
}

// measure reads the loads of all shards that are hosted here.
func (l *loads) measure(slots *slotTable, now time.Time) (all []protocol.Load) {
	l.due = now.Add(measureEvery)
	old := l.readings
	l.readings = make(map[string]*reading, len(old))
	for s := range slots.locked {
		if s.host == nil {
			continue
		}
		messages, bytes := s.host.Messages(), s.received.Load()
		x := old[s.shard]
		if x == nil || x.epoch != s.host.Epoch {
			x = &reading{epoch: s.host.Epoch, began: now, at: now, messages: messages, bytes: bytes}
		} else {
			x.read(now, messages, bytes)
			all = append(all, x.load(s.shard))
		}
		l.readings[s.shard] = x
	}
	return all
}
