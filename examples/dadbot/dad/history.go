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
	Puns    int      // told so far
}

// maxStoredBytes keeps a snapshot and a reply within the 1 MiB that package persist allows.
const maxStoredBytes = MaxMemory * 3 / 4

// The events of a history.
type (
	heard    struct{ Line Line }
	pondered struct{ Messages int }
	joked    struct {
		Line Line
		Pun  int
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

func (h *history) add(l Line) {
	h.Lines, h.Bytes = append(h.Lines, l), h.Bytes+l.bytes()
	for len(h.Lines) > MaxLines || h.Bytes > maxStoredBytes {
		h.Lines, h.Bytes = h.Lines[1:], h.Bytes-h.Lines[0].bytes()
	}
}
