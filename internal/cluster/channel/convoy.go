package channel

import "sync"

// convoys holds the large records that have not wholly entered the log. A convoy is one stream's
// queue: a large record, and all later records of that stream. The convoys take turns, one large
// record at a time, so the receiver reassembles only one.
type convoys struct {
	turns    []*convoy // the first is being cut into parts
	byStream map[uint64]*convoy
	bytes    int    // of all their records
	cut      int    // how much of the first convoy's first record is in the log
	last     uint64 // the latest batch that has got an entry from a convoy
}

type convoy struct {
	stream  uint64
	records []*[]byte // the first is large
}

// largeBuffers holds the copies of large records, which would otherwise keep the collector busy.
var largeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxPooled keeps one huge record from staying in memory.
const maxPooled = 1 << 20

func recycle(b *[]byte) {
	if cap(*b) > maxEntry && cap(*b) <= maxPooled {
		*b = (*b)[:0]
		largeBuffers.Put(b)
	}
}

// takes reports whether a record of a stream must wait in a convoy.
func (cs *convoys) takes(stream uint64, size int) bool {
	return size > maxEntry || len(cs.turns) > 0 && cs.byStream[stream] != nil
}

// add queues a copy of a record.
func (cs *convoys) add(stream uint64, head, body []byte) {
	c := cs.byStream[stream]
	if c == nil {
		if cs.byStream == nil {
			cs.byStream = map[uint64]*convoy{}
		}
		c = &convoy{stream: stream}
		cs.byStream[stream], cs.turns = c, append(cs.turns, c)
	}
	size, record := len(head)+len(body), new([]byte)
	if size > maxEntry {
		record = largeBuffers.Get().(*[]byte)
	}
	if cap(*record) < size {
		*record = make([]byte, 0, size)
	}
	*record = append(append(*record, head...), body...)
	c.records = append(c.records, record)
	cs.bytes += size
}

// advance moves the next part into the log. After a record's last part, the small records that have
// waited behind it follow.
func (cs *convoys) advance(to *log) {
	c := cs.turns[0]
	rest := (*c.records[0])[cs.cut:]
	if len(rest) > maxEntry {
		cs.last = to.add(entryPart, nil, rest[:maxEntry])
		cs.cut += maxEntry
		return
	}
	cs.last = to.add(entryLastPart, nil, rest)
	cs.cut = 0
	cs.dropFirst(c)
	for len(c.records) > 0 && len(*c.records[0]) <= maxEntry {
		cs.last = to.add(entryRecord, nil, *c.records[0])
		cs.dropFirst(c)
	}
	cs.turns[0] = nil
	cs.turns = cs.turns[1:]
	if len(c.records) > 0 {
		cs.turns = append(cs.turns, c)
	} else {
		delete(cs.byStream, c.stream)
	}
}

func (cs *convoys) dropFirst(c *convoy) {
	cs.bytes -= len(*c.records[0])
	recycle(c.records[0])
	c.records[0] = nil
	c.records = c.records[1:]
}
