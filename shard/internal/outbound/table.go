package outbound

// A table finds the unsettled messages of one peer by their tokens. The zero value is empty.
//
// Tokens rise by one and most are settled soon, so their low bits spread them evenly, and consecutive
// ones share a cache line. A map would scatter them, and cost several times as much.
type table struct {
	buckets []*Pending // each begins a chain; the length is zero or a power of two
	count   int
}

const (
	minBuckets = 16
	// shrinkAbove is the number of buckets from which an emptied table gives up its memory.
	shrinkAbove = 4096
)

func (t *table) bucket(token uint64) **Pending { return &t.buckets[token&uint64(len(t.buckets)-1)] }

// find returns nil if no message has the token.
func (t *table) find(token uint64) *Pending {
	if t.count == 0 {
		return nil
	}
	m := *t.bucket(token)
	for m != nil && m.token != token {
		m = m.chained
	}
	return m
}

func (t *table) add(m *Pending) {
	if t.count >= len(t.buckets)/2 {
		t.grow()
	}
	first := t.bucket(m.token)
	m.chained, *first = *first, m
	t.count++
}

func (t *table) grow() {
	old := *t
	*t = table{buckets: make([]*Pending, max(2*len(old.buckets), minBuckets))}
	for m := range old.all {
		t.add(m)
	}
}

// remove takes out a message that is in the table.
func (t *table) remove(m *Pending) {
	at := t.bucket(m.token)
	for *at != m {
		at = &(*at).chained
	}
	*at, m.chained = m.chained, nil
	t.count--
	if t.count == 0 && len(t.buckets) > shrinkAbove {
		t.buckets = nil
	}
}

// all yields the messages in no particular order.
func (t *table) all(yield func(*Pending) bool) {
	for _, m := range t.buckets {
		for m != nil {
			next := m.chained
			if !yield(m) {
				return
			}
			m = next
		}
	}
}
