package inbox

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// checkRepeatsAfter is longer than the default attempts take, and far below the shortest lifetime of a key.
const checkRepeatsAfter = 2 * time.Minute

// waitingWithKeys returns the keyed messages, with IDs above after, behind one that has been failing for long.
func waitingWithKeys(page []store.Message, after, now int64) []store.Message {
	isStuck := func(m store.Message) bool {
		return m.Reminder == "" && m.Attempts > 0 && now-dueSince(&m) >= checkRepeatsAfter.Microseconds()
	}
	if !slices.ContainsFunc(page, isStuck) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(page), func(m store.Message) bool { return m.Key == "" || m.ID <= after || m.Attempts > 0 })
}

// removeRepeats acknowledges waiting messages whose key has a result, which answers their callers and makes room.
// It checks each message of the first page once, and reports whether the page has changed. A resultSaver protects the rest.
func removeRepeats(of *round, page store.MessagePage) (changed bool) {
	waiting := waitingWithKeys(page.Messages, of.blockage.checked, now())
	if len(waiting) == 0 {
		return false
	}
	r := &round{queue: of.queue, entity: of.entity}
	deliveries := make([]*Delivery, len(waiting))
	for i := range waiting {
		deliveries[i] = &Delivery{Message: &waiting[i], round: r, OnlyIfRepeat: true}
	}
	for _, d := range r.deliver(deliveries) {
		if d.state != settled {
			break
		}
		of.blockage.checked = max(of.blockage.checked, d.ID)
		changed = changed || d.acknowledged
	}
	return changed
}
