package inbox

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/store"
)

// A note is the delivery state of a pending message. It is stored in Message.Error, which released
// nodes only overwrite.
type note struct {
	scheduled int64  // when a postponed reminder was first due
	starts    int    // deliveries that began and did not end; see trial
	node      uint64 // the UID of the node that began the last one
	text      string // of the last error
}

const (
	notePrefix = "[troupe "
	noteFormat = notePrefix + "scheduled=%d starts=%d node=%x]"
)

func noteOf(m *store.Message) (n note) {
	if strings.HasPrefix(m.Error, notePrefix) {
		if _, err := fmt.Sscanf(m.Error, noteFormat, &n.scheduled, &n.starts, &n.node); err == nil {
			_, n.text, _ = strings.Cut(m.Error, "]")
			return n
		}
	}
	return note{text: m.Error}
}

func (n note) String() string {
	if n.scheduled == 0 && n.starts == 0 && !strings.HasPrefix(n.text, notePrefix) {
		return n.text
	}
	return fmt.Sprintf(noteFormat, n.scheduled, n.starts, n.node) + n.text
}

// errorText returns an error in a form that every store accepts.
func errorText(err error) string {
	return strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf("%.1000v", err), "\uFFFD"), "\x00", "\uFFFD")
}

// Scheduled returns when a message was first due, or 0 for an immediate one.
func Scheduled(m *store.Message) int64 { return cmp.Or(noteOf(m).scheduled, m.Due) }

// LastError returns the error of a pending message's last attempt.
func LastError(m *store.Message) string { return noteOf(m).text }

// dueSince returns the time from which a message has been waiting.
func dueSince(m *store.Message) int64 { return max(Scheduled(m), m.Sent) }
