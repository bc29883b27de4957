package inbox

import (
	"crypto/rand"
	"sync"
)

// A writer numbers its batches of messages, and has one in flight at a time.
type writer struct {
	name    string
	batches int64
}

// A writerPool has as many writers as batches have overlapped.
type writerPool struct {
	mu   sync.Mutex
	idle []writer
}

// take returns a writer with the number of its next batch.
func (p *writerPool) take() writer {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return writer{rand.Text(), 1}
	}
	w := p.idle[last]
	p.idle = p.idle[:last]
	w.batches++
	return w
}

func (p *writerPool) put(w writer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, w)
}
