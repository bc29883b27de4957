package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// maxEntryBytes keeps an entry within what every store accepts as the owner of a lease.
const maxEntryBytes = 32 << 10

// An Entry is the content of a slot. One that names no member only closes the slot.
type Entry struct {
	By   member.ID
	At   int64       // Unix nanoseconds by the writer's clock; it also makes each entry unique
	Down []member.ID // in order
}

// newEntry names as many of the members as fit into one slot. The others stay wanted, and get the next.
func newEntry(now time.Time, by member.ID, down []member.ID) *Entry {
	sorting.Func(down, member.ID.Compare)
	down = slices.Compact(down)
	size := len(by.String())
	for i, id := range down {
		size += 1 + len(id.String())
		if size > maxEntryBytes {
			down = down[:i]
			break
		}
	}
	return &Entry{by, now.UnixNano(), down}
}

func (e Entry) equal(o Entry) bool {
	return e.By == o.By && e.At == o.At && slices.Equal(e.Down, o.Down)
}

// opposes reports whether each of two entries names the other's writer. One log never has both.
func (e Entry) opposes(o Entry) bool {
	return e.By != o.By && slices.Contains(e.Down, o.By) && slices.Contains(o.Down, e.By)
}

// String returns the stored form: the time, the writer and then the named members, separated by spaces.
func (e Entry) String() string {
	words := []string{strconv.FormatInt(e.At, 10), e.By.String()}
	for _, id := range e.Down {
		words = append(words, id.String())
	}
	return strings.Join(words, " ")
}

// ParseEntry reads the stored form of an entry.
func ParseEntry(text string) (Entry, error) {
	stamp, rest, _ := strings.Cut(text, " ")
	at, err := strconv.ParseInt(stamp, 10, 64)
	var ids []member.ID
	for word := range strings.SplitSeq(rest, " ") {
		id, bad := parseID(word)
		ids, err = append(ids, id), cmp.Or(err, bad)
	}
	if err != nil {
		return Entry{}, fmt.Errorf("%.100q is not an entry of the verdict log: %w", text, err)
	}
	return Entry{By: ids[0], At: at, Down: ids[1:]}, nil
}

// parseEntries returns nil if any entry is invalid.
func parseEntries(texts []string) (entries []Entry) {
	for _, text := range texts {
		e, err := ParseEntry(text)
		if err != nil {
			return nil
		}
		entries = append(entries, e)
	}
	return entries
}

func parseID(text string) (id member.ID, err error) {
	address, uid, _ := strings.Cut(text, "#")
	if id.Address, err = member.ParseAddress(address); err != nil {
		return id, err
	}
	id.UID, err = strconv.ParseInt(uid, 10, 64)
	return id, err
}
