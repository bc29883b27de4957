package store

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Exchange implements [driver.Relay].
func (m *Memory) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) (in [][]byte, next string, err error) {
	if err := ended(ctx); err != nil {
		return nil, "", err
	}
	confirmed, _ := strconv.ParseUint(cursor, 10, 64) // 0 if it is empty
	in, last := m.relay.exchange(time.Now(), mailbox, confirmed, out)
	return in, strconv.FormatUint(last, 10), nil
}

type memoryRelay struct {
	mu     sync.Mutex
	last   uint64
	chunks []memoryChunk
}

type memoryChunk struct {
	mailbox string
	number  uint64
	expires time.Time
	data    []byte
}

func (r *memoryRelay) exchange(now time.Time, mailbox string, confirmed uint64, out map[string][]byte) (in [][]byte, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chunks = slices.DeleteFunc(r.chunks, func(c memoryChunk) bool {
		return c.number <= confirmed && c.mailbox == mailbox || now.After(c.expires)
	})
	for to, data := range out {
		r.last++
		r.chunks = append(r.chunks, memoryChunk{to, r.last, now.Add(time.Minute), bytes.Clone(data)})
	}
	for _, c := range r.chunks {
		if c.mailbox == mailbox {
			in = append(in, bytes.Clone(c.data))
		}
	}
	return in, r.last
}
