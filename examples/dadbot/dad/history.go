package dad

import (
	"slices"

	"github.com/troupe-go/troupe/persist"
)

// A history is the stored state of a durable Dad.
type history struct {
	Lines   []Line
	Bytes   int      // of Lines
	Pending []string // IDs of the messages that are in no joke yet
	Subject int      // how many of them he is thinking about; 0 unless he is thinking
	Puns    int      // no pun from this number on has been told
}

// maxStoredBytes keeps a snapshot and a reply within the 1 MiB that package persist allows.
const maxStoredBytes = MaxMemory * 3 / 4

// The events of a history.
type (
	heard    struct{ Line Line }
	pondered struct{ Messages int }
	joked    struct {
		Line Line
		Pun  int // the highest number so far
	}
)

func historyModel(name string) persist.Model[history] {
	return persist.Model[history]{Name: name, Apply: (*history).apply, Options: persist.Options{
		Formats:    []persist.Format{persist.Event[heard]("heard"), persist.Event[pondered]("pondered"), persist.Event[joked]("joked")},
		KeepEvents: MaxLines,
	}}
}

func (h *history) apply(event any) {
	switch e := event.(type) {
	case heard:
		h.Pending = append(h.Pending, e.Line.ID)
		h.add(e.Line)
	case pondered:
		h.Subject = e.Messages
	case joked:
		h.Pending, h.Subject, h.Puns = slices.Clone(h.Pending[h.Subject:]), 0, e.Pun+1
		h.add(e.Line)
	}
}

func (h *history) add(l Line) { h.Lines, h.Bytes = appendLine(h.Lines, h.Bytes, l, maxStoredBytes) }

// batch returns what he is thinking about. A message that has left the transcript has only its ID.
func (h *history) batch() (b batch) {
	lines := map[string]Line{}
	for _, l := range h.Lines {
		lines[l.ID] = l
	}
	for _, id := range h.Pending[:h.Subject] {
		l := lines[id]
		b = append(b, Said{ID: id, From: l.From, Text: l.Text, Via: l.Via, At: l.At})
	}
	return b
}
