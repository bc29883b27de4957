package channel

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// An end is one side of a simulated channel.
type end struct {
	core
	batch    Batch
	wire     [][]byte            // the frames on their way to the other end
	sent     map[uint64][][]byte // by stream
	received map[uint64][][]byte
	arrivals []uint64 // the stream of each received record
}

func newEnd() *end {
	e := &end{sent: map[uint64][][]byte{}, received: map[uint64][][]byte{}}
	e.log.reserve = headerSize
	return e
}

// send puts a record that starts with its stream.
func (e *end) send(stream uint64, size int) mark {
	head := binary.LittleEndian.AppendUint64(nil, stream)
	body := bytes.Repeat([]byte{byte(len(e.sent[stream]))}, size)
	e.sent[stream] = append(e.sent[stream], slices.Concat(head, body))
	return e.put(stream, head, body)
}

// write emits into the wire. accepts says whether the transport has room.
func (e *end) write(t *testing.T, now time.Time, accepts func() bool) {
	e.emit(now, func(h header, frame []byte) bool {
		if len(frame) > 1<<16-8 {
			t.Fatalf("a frame of %d bytes does not fit a segment", len(frame))
		}
		if !accepts() {
			return false
		}
		frame = append(slices.Clone(frame), make([]byte, max(0, headerSize-len(frame)))...)
		h.from = 1
		h.put(frame)
		e.wire = append(e.wire, frame)
		return true
	})
}

func (e *end) read(t *testing.T, now time.Time, frame []byte) {
	h, entries, err := parseFrame(frame)
	if err != nil {
		t.Fatal(err)
	}
	if !e.receive(now, h) {
		return
	}
	e.batch.entries = entries
	for record := e.batch.Next(); record != nil; record = e.batch.Next() {
		stream := binary.LittleEndian.Uint64(record)
		e.received[stream], e.arrivals = append(e.received[stream], slices.Clone(record)), append(e.arrivals, stream)
	}
	if e.batch.malformed {
		t.Fatal("a batch is malformed")
	}
	e.dispatched(now, len(entries))
}

func always() bool { return true }

// settle runs both ends over a healthy link until all is acknowledged, and returns how long that took.
func settle(t *testing.T, now time.Time, a, b *end) time.Duration {
	for waited := time.Duration(0); waited < time.Minute; waited += time.Millisecond {
		for _, way := range [][2]*end{{a, b}, {b, a}} {
			from, to := way[0], way[1]
			from.tick(now.Add(waited), maxProbe)
			if from.hasOutput() {
				from.write(t, now.Add(waited), always)
			}
			for _, frame := range from.wire {
				to.read(t, now.Add(waited), frame)
			}
			from.wire = nil
		}
		if a.queued()+b.queued() == 0 {
			return waited
		}
	}
	t.Fatalf("%d and %d bytes are still queued", a.queued(), b.queued())
	return 0
}

func TestRecordsArriveOnceAndInOrderOverALinkThatLosesRepeatsAndReordersFrames(t *testing.T) {
	for seed := range uint64(150) {
		rng := rand.New(rand.NewPCG(seed, 0))
		ends, now := [2]*end{newEnd(), newEnd()}, time.Unix(1000, 0)
		type marked struct {
			stream uint64
			count  int
			at     mark
		}
		var marks [2][]marked
		for range 400 {
			i := rng.IntN(2)
			from, to := ends[i], ends[1-i]
			switch step := rng.IntN(20); {
			case step < 7:
				stream, size := rng.Uint64N(4), rng.IntN(100)
				if rng.IntN(15) == 0 {
					size = []int{maxEntry - 9, maxEntry - 8, maxEntry - 7, 2*maxEntry - 8, 200_000}[rng.IntN(5)]
				}
				at := from.send(stream, size)
				marks[i] = append(marks[i], marked{stream, len(from.sent[stream]), at})
			case step < 11:
				from.write(t, now, func() bool { return rng.IntN(10) > 0 })
			case step < 12:
				now = now.Add(time.Duration(rng.IntN(300)) * time.Millisecond)
				from.tick(now, maxProbe)
			case len(from.wire) == 0:
			case step < 13: // the connection breaks
				from.wire = from.wire[rng.IntN(len(from.wire))+1:]
			case step < 14: // a frame of an old connection comes late, or twice
				to.read(t, now, from.wire[rng.IntN(len(from.wire))])
			default:
				to.read(t, now, from.wire[0])
				from.wire = from.wire[1:]
			}
			for _, m := range marks[i] {
				if from.hasArrived(m.at) && len(to.received[m.stream]) < m.count {
					t.Fatalf("seed %d: record %d of stream %d counts as arrived, and has not", seed, m.count, m.stream)
				}
			}
		}
		if took := settle(t, now, ends[0], ends[1]); took > 2*time.Second {
			t.Errorf("seed %d: the recovery took %v", seed, took)
		}
		for i, from := range ends {
			for stream, want := range from.sent {
				if got := ends[1-i].received[stream]; !slices.EqualFunc(got, want, bytes.Equal) {
					t.Fatalf("seed %d: stream %d got %d records of %d, or others", seed, stream, len(got), len(want))
				}
			}
		}
	}
}

func TestALargeRecordDelaysOnlyItsOwnStream(t *testing.T) {
	a, b, now := newEnd(), newEnd(), time.Unix(1000, 0)
	a.send(1, 4<<20)
	a.send(1, 10)
	a.write(t, now, always)
	a.send(2, 10)
	a.write(t, now, always)
	if len(a.wire) > 3 {
		t.Errorf("the small record of another stream is behind %d frames", len(a.wire)-1)
	}
	settle(t, now, a, b)
	if want := []uint64{2, 1, 1}; !slices.Equal(b.arrivals, want) {
		t.Errorf("the streams arrived as %v, want %v", b.arrivals, want)
	}
}

func TestOneLossCausesOneResend(t *testing.T) {
	a, b, now := newEnd(), newEnd(), time.Unix(1000, 0)
	for range 10 {
		a.send(1, 10)
		a.write(t, now, always)
	}
	for _, frame := range a.wire[1:] {
		b.read(t, now, frame)
		b.write(t, now, always)
	}
	a.wire = nil
	for _, frame := range slices.Concat(b.wire, b.wire) {
		a.read(t, now.Add(time.Second), frame)
		a.write(t, now.Add(time.Second), always)
	}
	if len(a.wire) != 10 {
		t.Fatalf("%d frames were sent again, want 10", len(a.wire))
	}
	if h, _, _ := parseFrame(a.wire[0]); h.waited != time.Second {
		t.Errorf("the batch says that it has waited for %v, want 1s", h.waited)
	}
}

func TestALinkWidensUnderALastingBacklogAndNarrowsWithoutOne(t *testing.T) {
	l := &Link{set: &Set{lanes: 3}}
	l.width.Store(1)
	var measured load
	for _, phase := range []struct{ backlog, want int }{{8 << 10, 1}, {1 << 20, 3}, {100 << 10, 3}, {8 << 10, 1}} {
		for range 5 * loadSamples {
			l.resize(measured.sample(phase.backlog))
		}
		if got := int(l.width.Load()); got != phase.want {
			t.Errorf("with a backlog of %d bytes, %d lanes are used, want %d", phase.backlog, got, phase.want)
		}
	}
}

func FuzzFrame(f *testing.F) {
	valid := make([]byte, headerSize)
	header{kind: frameBatch, from: 1, number: 1}.put(valid)
	f.Add(append(slices.Clone(valid), entryRecord, 1, 0, 'x'))
	f.Add(append(slices.Clone(valid), entryPart, 1, 0, 'x', entryLastPart, 1, 0, 'y', entryRecord, 9, 0))
	f.Fuzz(func(t *testing.T, frame []byte) {
		e, now := newEnd(), time.Unix(1000, 0)
		e.send(1, 10)
		e.write(t, now, always)
		h, entries, err := parseFrame(frame)
		if err != nil || !e.receive(now, h) {
			e.write(t, now, always)
			return
		}
		size := 0
		e.batch.entries = entries
		for record := e.batch.Next(); record != nil; record = e.batch.Next() {
			size += len(record)
		}
		if size > len(entries) || len(e.batch.entries) > 0 {
			t.Errorf("%d bytes gave records of %d, and %d are left", len(entries), size, len(e.batch.entries))
		}
	})
}
