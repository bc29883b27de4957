package dad

import (
	"slices"
	"strings"
	"time"
)

const (
	// MaxLines is how many messages and jokes Dad remembers.
	MaxLines = 1000
	// MaxMemory limits their bytes, so that the answer to Recall fits into one frame between nodes.
	MaxMemory = 1 << 20
	// maxKnown is how many IDs he deduplicates.
	maxKnown = 10_000
)

// A chatLog is the transcript of an in-memory Dad.
type chatLog struct {
	lines []Line
	size  int             // of lines, in bytes
	open  map[string]bool // the IDs of the messages that are in no joke yet
	known recent          // the IDs that count as duplicates
}

func newChatLog() chatLog { return chatLog{open: map[string]bool{}} }

// hear adds a message, unless it is a duplicate.
func (l *chatLog) hear(m Said) (isNew bool) {
	isNew = l.known.add(m.ID)
	if isNew && !l.open[m.ID] { // If it is open, its line has come from a predecessor.
		l.open[m.ID] = true
		l.add(m.line())
	}
	return isNew
}

func (l *chatLog) addJoke(joke Line) {
	l.add(joke)
	for _, id := range joke.Batch {
		delete(l.open, id)
	}
}

func (l *chatLog) add(line Line) { l.lines, l.size = appendLine(l.lines, l.size, line, MaxMemory) }

// memory returns a copy, because another goroutine may read it.
func (l *chatLog) memory(node string) Memory { return Memory{Node: node, Lines: slices.Clone(l.lines)} }

func (l *chatLog) transcript() transcript {
	t := transcript{Lines: l.lines}
	for _, line := range l.lines {
		if l.open[line.ID] {
			t.Open = append(t.Open, line.ID)
		}
	}
	return t
}

// resume puts a predecessor's lines before the own ones. His open messages are about to be
// redelivered, and must not count as duplicates then.
func (l *chatLog) resume(t transcript) {
	own := l.lines
	l.lines, l.size = nil, 0
	for _, line := range t.Lines {
		switch {
		case l.known.set[line.ID]:
			continue
		case slices.Contains(t.Open, line.ID):
			l.open[line.ID] = true
		default:
			l.known.add(line.ID)
		}
		l.add(line)
	}
	for _, line := range own {
		l.add(line)
	}
}

// appendLine adds a line, drops the oldest ones beyond the limits, and returns the new size.
func appendLine(lines []Line, size int, line Line, maxSize int) ([]Line, int) {
	lines, size = append(lines, line), size+line.bytes()
	for len(lines) > MaxLines || size > maxSize {
		lines, size = lines[1:], size-lines[0].bytes()
	}
	return lines, size
}

func (l Line) bytes() int {
	return len(l.ID) + len(l.From) + len(l.Text) + len(l.Via) + len(strings.Join(l.Batch, ""))
}

func (m Said) line() Line { return Line{At: m.At, ID: m.ID, From: m.From, Text: m.Text, Via: m.Via} }

func (m jokeReady) line(at time.Time, node string) Line {
	joke := Line{At: at, ID: JokeID + m.batch[0].ID, From: Bot, Text: m.text, Via: node}
	for _, said := range m.batch {
		joke.Batch = append(joke.Batch, said.ID)
	}
	return joke
}

func jokesIn(lines []Line) (jokes []string) {
	for _, l := range lines {
		if len(l.Batch) > 0 {
			jokes = append(jokes, l.Text)
		}
	}
	return jokes
}

// recent is a set of the last maxKnown IDs.
type recent struct {
	set   map[string]bool
	order []string
}

func (r *recent) add(id string) (isNew bool) {
	if r.set[id] {
		return false
	}
	if r.set == nil {
		r.set = map[string]bool{}
	}
	r.set[id], r.order = true, append(r.order, id)
	if len(r.order) > maxKnown {
		delete(r.set, r.order[0])
		r.order = r.order[1:]
	}
	return true
}
