// Package note encodes the delivery state that the inbox keeps inside a stored message.
//
// A store has no columns for that state, so it shares two text fields. A [Note] is the value of
// driver.Message.Error, and [Times] follow the interceptors' values in driver.Message.Metadata. Every
// store therefore supports them without a migration. Other packages read a note through [Decoded].
//
// Both formats are stored, and nodes of two releases read each other's, so their bytes must not
// change. Decoding never fails, because a malformed note must not stop an inbox. All times are in
// Unix microseconds.
package note

import (
	"fmt"
	"reflect"
	"strings"
)

// A Note is what a later attempt, possibly on another node, must know about a message's earlier
// attempts. A message that has never failed normally has the zero Note, which is stored as "".
type Note struct {
	// Scheduled is when a reminder was first due. It is set once a retry has changed the due time.
	Scheduled int64
	// Starts counts the consecutive deliveries whose start was stored and whose end was not. Starts
	// are stored only for a message that is suspected of crashing its process.
	Starts int
	// Node is the UID of the node that began the last of those deliveries. It is 0 if Starts is.
	Node uint64
	// Blocked is how long the failing messages before this one had blocked the inbox.
	Blocked Span
	// Exempt is how many of the message's failed attempts do not count towards the limit of attempts,
	// because a limit of time applied to them.
	Exempt int
	// GivenUp is when the message became a dead letter. Requests lack it, as may the dead letters of
	// release 0.6.0.
	GivenUp int64
	// Awaits is the full inbox to which the last attempt tried to send.
	Awaits Recipient
	// Results has the copies of results, in JSON, that release 0.7.0 has saved in the message.
	Results string
	// Verdict is set only in the dead letter of a request.
	Verdict Verdict
	// FirstID is the ID that a single reminder had before its dead letter was first retried, or 0. A
	// store may give it a new ID at each retry.
	FirstID int64
	// Text is the error of the last attempt.
	Text string
}

// A Span is a total of Length microseconds, not necessarily contiguous, that had passed by End.
type Span struct{ Length, End int64 }

// A Recipient identifies an inbox. Either both fields are set, or neither is.
type Recipient struct{ Type, Entity string }

// A Verdict says why a request was given up, so that its sender can tell a decision from an accident.
type Verdict int

// The verdicts. Their numbers are stored. Release 0.6.0 stores none.
const (
	Refused    Verdict = iota + 1 // an operator has set it aside, or it can never be delivered
	Exhausted                     // an outage has used up the Attempts that its type has chosen
	Unresolved                    // a bug, lost hosts or a very long outage have stopped it, so it may succeed later
)

// An encoded note is a series of bracketed parts in this order, followed by the error's text. A
// release takes the first part that it does not know for the start of that text, so a new part must
// come last. Strings are hexadecimal, so no part contains a closing bracket of its own.
const (
	partPrefix    = "[troupe "
	headFormat    = partPrefix + "scheduled=%d starts=%d node=%x]"
	blockedFormat = partPrefix + "lost=%d until=%d]"
	exemptFormat  = partPrefix + "spared=%d]"
	givenUpFormat = partPrefix + "buried=%d]"
	awaitsFormat  = partPrefix + "awaits=%x %x]"
	resultsFormat = partPrefix + "results=%x]"
	verdictFormat = partPrefix + "verdict=%d]"
	firstIDFormat = partPrefix + "first=%d]"
)

// Parse decodes a note. Whatever is not a well-formed part becomes its Text. Parse allocates nothing
// for a note without parts, which is the case on the path of a healthy message.
func Parse(stored string) Note {
	if !startsLikePart(stored) {
		return Note{Text: stored}
	}
	var n Note
	rest := cutPart(stored, headFormat, &n.Scheduled, &n.Starts, &n.Node)
	if rest == stored {
		return Note{Text: stored}
	}
	rest = cutPart(rest, blockedFormat, &n.Blocked.Length, &n.Blocked.End)
	rest = cutPart(rest, exemptFormat, &n.Exempt)
	rest = cutPart(rest, givenUpFormat, &n.GivenUp)
	rest = cutPart(rest, awaitsFormat, &n.Awaits.Type, &n.Awaits.Entity)
	rest = cutPart(rest, resultsFormat, &n.Results)
	rest = cutPart(rest, verdictFormat, &n.Verdict)
	n.Text = cutPart(rest, firstIDFormat, &n.FirstID)
	return n
}

func startsLikePart(text string) bool { return strings.HasPrefix(text, partPrefix) }

// cutPart parses the part at the start of text into fields, and returns what follows it. If the
// format does not match, it returns text and leaves the fields zero.
func cutPart(text, format string, fields ...any) (rest string) {
	if !startsLikePart(text) {
		return text
	}
	if _, err := fmt.Sscanf(text, format, fields...); err != nil {
		for _, field := range fields { // a partial match has set some
			reflect.ValueOf(field).Elem().SetZero()
		}
		return text
	}
	_, rest, _ = strings.Cut(text, "]")
	return rest
}

// String encodes the note, from its last part to its first.
//
// An error can quote a user's input, so its text can look like a part. A numeric part is therefore
// written, even if it is zero, whenever what follows it starts like a part. The decoder then has
// passed its last part when it reaches the text, and the text cannot forge a field.
func (n Note) String() string {
	text := n.Text
	if n.FirstID != 0 || strings.HasPrefix(text, partPrefix+"first=") { // all other texts keep their stored bytes
		text = fmt.Sprintf(firstIDFormat, n.FirstID) + text
	}
	if n.Verdict != 0 || startsLikePart(text) {
		text = fmt.Sprintf(verdictFormat, n.Verdict) + text
	}
	if n.Results != "" {
		text = fmt.Sprintf(resultsFormat, n.Results) + text
	}
	if n.Awaits != (Recipient{}) {
		text = fmt.Sprintf(awaitsFormat, n.Awaits.Type, n.Awaits.Entity) + text
	}
	if n.GivenUp != 0 || startsLikePart(text) {
		text = fmt.Sprintf(givenUpFormat, n.GivenUp) + text
	}
	if n.Exempt != 0 || startsLikePart(text) {
		text = fmt.Sprintf(exemptFormat, n.Exempt) + text
	}
	if n.Blocked.Length != 0 || startsLikePart(text) {
		text = fmt.Sprintf(blockedFormat, n.Blocked.Length, n.Blocked.End) + text
	}
	if n.Scheduled != 0 || n.Starts != 0 || startsLikePart(text) {
		text = fmt.Sprintf(headFormat, n.Scheduled, n.Starts, n.Node) + text
	}
	return text
}

// ErrorText returns an error as the Text of a note. It has at most 1,000 characters of valid UTF-8
// and no zero byte, so that every store accepts it.
func ErrorText(err error) string {
	return strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf("%.1000v", err), "\uFFFD"), "\x00", "\uFFFD")
}
