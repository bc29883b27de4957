package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	// burstJoins is the number of sockets that must be joining one entity to slow its views down.
	burstJoins = 16
	// maxBurstPause is the longest that a burst of joins delays a view.
	maxBurstPause = 2 * time.Second
)

type entityKey struct {
	client any // the *entity.Client
	id     string
}

// joins counts the sockets of each entity that are opening, or have opened within viewEvery. During
// a burst of joins a watched presence list changes all the time, and each version would go to every
// socket. The zero value is ready for use.
type joins struct {
	mu     sync.Mutex
	counts map[entityKey]int
}

// begin counts a socket. Call end when the socket has opened or failed.
func (j *joins) begin(key entityKey) (end func()) {
	j.add(key, 1)
	return func() { time.AfterFunc(viewEvery, func() { j.add(key, -1) }) }
}

func (j *joins) add(key entityKey, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.counts == nil {
		j.counts = map[entityKey]int{}
	}
	j.counts[key] += n
	if j.counts[key] == 0 {
		delete(j.counts, key)
	}
}

func (j *joins) inBurst(key entityKey) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.counts[key] >= burstJoins
}

// pauseView waits between two results of a view: for viewEvery, and longer during a burst of joins.
func (j *joins) pauseView(ctx context.Context, key entityKey) {
	for range maxBurstPause / viewEvery {
		wake.Sleep(ctx, viewEvery)
		if !j.inBurst(key) {
			return
		}
	}
}
