package live

import "time"

// A node's request goes through the entity's mailbox, so a busy entity looks like a silent node. Before a table drops
// a node's connections, it sends two probes through that mailbox. The first shows that the entity takes messages. A
// working node then has a request queued before the second.

// expiry returns when a session needs a probe or, without connections, is dropped. A request waits for renewal at most.
func (s *session) expiry(renewal time.Duration) time.Time {
	switch {
	case len(s.Connections) == 0:
		return s.asked.Add(dropAfter)
	case !s.probed.IsZero():
		return s.probed.Add(probeGap)
	}
	return s.asked.Add(max(dropAfter, renewal+30*time.Second) - probeGap)
}

func (s *session) expired(now time.Time, renewal time.Duration) bool {
	return !now.Before(s.expiry(renewal))
}

func (t *table) needsProbe(now time.Time, renewal time.Duration) bool {
	for _, s := range t.sessions {
		if len(s.Connections) > 0 && s.expired(now, renewal) {
			return true
		}
	}
	return false
}

// endProbe applies a probe to the sessions that had expired when it was sent.
func (t *table) endProbe(sent, now time.Time, renewal time.Duration, handled bool) {
	t.drop(func(s *session) bool { return handled && !s.probed.IsZero() && s.expired(sent, renewal) })
	for _, s := range t.sessions {
		if !handled {
			s.probed = time.Time{}
		} else if s.expired(sent, renewal) {
			s.probed = now
		}
	}
}
