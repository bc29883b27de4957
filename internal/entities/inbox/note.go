package inbox

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A note is the delivery state of a pending message. It is stored in Message.Error, which released
// nodes only overwrite.
type note struct {
	scheduled int64     // when a postponed reminder was first due
	starts    int       // deliveries that began and did not end; see trial
	node      uint64    // the UID of the node that began the last one
	earlier   span      // see lostTime
	spared    int       // failed attempts that do not count; see Limits.patience
	buried    int64     // when it became a dead letter; release 0.6.0 sets it only with a retention
	verdict   Verdict   // why it became one, if it is a request
	awaits    recipient // the full inbox that its last attempt has sent to
	results   string    // in JSON; see Delivery.SavedResult
	text      string    // of the last error
}

// A note has up to seven bracketed parts. Released nodes take those that they do not know as text.
const (
	notePrefix    = "[troupe "
	noteFormat    = notePrefix + "scheduled=%d starts=%d node=%x]"
	earlierFormat = notePrefix + "lost=%d until=%d]"
	sparedFormat  = notePrefix + "spared=%d]"
	buriedFormat  = notePrefix + "buried=%d]"
	awaitsFormat  = notePrefix + "awaits=%x %x]"
	resultsFormat = notePrefix + "results=%x]"
	verdictFormat = notePrefix + "verdict=%d]"
)

func noteOf(m *store.Message) (n note) {
	text, ok := cutPart(m.Error, noteFormat, &n.scheduled, &n.starts, &n.node)
	if !ok {
		return note{text: m.Error}
	}
	n.text, _ = cutPart(text, earlierFormat, &n.earlier.length, &n.earlier.end)
	n.text, _ = cutPart(n.text, sparedFormat, &n.spared)
	n.text, _ = cutPart(n.text, buriedFormat, &n.buried)
	n.text, _ = cutPart(n.text, awaitsFormat, &n.awaits.typ, &n.awaits.entity)
	n.text, _ = cutPart(n.text, resultsFormat, &n.results)
	n.text, _ = cutPart(n.text, verdictFormat, &n.verdict)
	return n
}

// cutPart parses the bracketed part at the start of text, and returns what follows it.
func cutPart(text, format string, fields ...any) (rest string, ok bool) {
	if !strings.HasPrefix(text, notePrefix) {
		return text, false
	}
	if _, err := fmt.Sscanf(text, format, fields...); err != nil {
		for _, field := range fields { // a partial match has set some
			reflect.ValueOf(field).Elem().SetZero()
		}
		return text, false
	}
	_, rest, _ = strings.Cut(text, "]")
	return rest, true
}

func (n note) String() string {
	text := n.text
	if n.verdict != 0 || strings.HasPrefix(text, notePrefix) {
		text = fmt.Sprintf(verdictFormat, n.verdict) + text
	}
	if n.results != "" {
		text = fmt.Sprintf(resultsFormat, n.results) + text
	}
	if n.awaits != (recipient{}) {
		text = fmt.Sprintf(awaitsFormat, n.awaits.typ, n.awaits.entity) + text
	}
	if n.buried != 0 || strings.HasPrefix(text, notePrefix) {
		text = fmt.Sprintf(buriedFormat, n.buried) + text
	}
	if n.spared != 0 || strings.HasPrefix(text, notePrefix) {
		text = fmt.Sprintf(sparedFormat, n.spared) + text
	}
	if n.earlier.length != 0 || strings.HasPrefix(text, notePrefix) {
		text = fmt.Sprintf(earlierFormat, n.earlier.length, n.earlier.end) + text
	} else if n.scheduled == 0 && n.starts == 0 {
		return text
	}
	return fmt.Sprintf(noteFormat, n.scheduled, n.starts, n.node) + text
}

// errorText returns an error in a form that every store accepts.
func errorText(err error) string {
	return strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf("%.1000v", err), "\uFFFD"), "\x00", "\uFFFD")
}

// Scheduled returns when a message was first due, or 0 for an immediate one.
func Scheduled(m *store.Message) int64 { return cmp.Or(noteOf(m).scheduled, m.Due) }

// LastError returns the error of a message's last attempt.
func LastError(m *store.Message) string {
	if m.Due == parked {
		return "it is a dead letter, and runs only if that is retried"
	}
	return noteOf(m).text
}

// dueSince returns the time from which a message has been waiting.
func dueSince(m *store.Message) int64 { return max(Scheduled(m), m.Sent) }

// GivenUp returns when a message became a dead letter or, if that was not recorded, when it was due.
func GivenUp(dead *store.Message) time.Time {
	return time.UnixMicro(cmp.Or(noteOf(dead).buried, dueSince(dead))).UTC()
}

// IsParked reports whether a reminder runs only if its dead letter is retried.
func IsParked(m *store.Message) bool { return m.Due == parked }
