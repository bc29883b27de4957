package observe

import "sync/atomic"

// Statuses counts the HTTP responses of a node's gateways. The index is the status.
type Statuses [600]atomic.Uint64

// Add counts a response. s may be nil.
func (s *Statuses) Add(status int) {
	if s != nil {
		s[status].Add(1)
	}
}
