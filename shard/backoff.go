package shard

import (
	"cmp"
	"time"
)

// Backoff is the delay before a failed entity restarts. It applies once the supervision in
// [Type.Options] gives up, which without [actor.Restart] is at the first failure. Other entities
// keep running.
type Backoff struct {
	// Min is the first delay. It doubles with each failure, plus up to 20% jitter. Default 100 ms;
	// negative for none.
	Min time.Duration
	// Max is the longest delay. After that long without a failure the delay resets to Min. Default
	// 30 s.
	Max time.Duration
	// Wakes makes a new message end the delay. By default messages wait, within [Type.Buffer].
	Wakes bool
}

const (
	defaultMinRest = 100 * time.Millisecond
	defaultMaxRest = 30 * time.Second

	defaultRecoverRate = 1000
	defaultRecoverOpen = 64
)

func (b Backoff) withDefaults() Backoff {
	b.Min = cmp.Or(b.Min, defaultMinRest)
	b.Max = cmp.Or(b.Max, max(defaultMaxRest, b.Min))
	return b
}
