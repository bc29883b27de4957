package store

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"
)

// A Relay is a store that can carry the links between nodes; see transport.Relay. PostgreSQL and [Memory] are relays.
type Relay interface {
	// Exchange adds each chunk of out to the mailbox that its key names, and returns the next chunks of the
	// caller's mailbox in the order in which they were added. A mailbox has one reader.
	//
	// The cursor is empty at first, and afterwards the one that the last successful call has returned. It
	// confirms the chunks of that call, which are deleted. After an error, out may or may not have been added.
	//
	// Chunks need not be durable. Any may be lost or repeated when the database fails, and those older than a
	// minute are deleted.
	Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) (in [][]byte, next string, err error)
}

// Exchange implements [Relay].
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
