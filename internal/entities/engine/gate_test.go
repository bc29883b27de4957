package engine

import (
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

func TestMergedCommandsKeepAllEventsAndTheLastSnapshot(t *testing.T) {
	command := func(seq, prune int64, state string) driver.Write {
		return driver.Write{
			Events: []driver.Record{newRecord(seq, "event", []byte("12"))}, Results: []driver.Result{{Key: state}},
			Snapshot: &driver.Snapshot{Record: newRecord(seq, "state", []byte(state))}, Prune: prune,
		}
	}
	var r round
	r.merge(command(8, 5, "a long state"), output{})
	r.merge(command(9, 0, "last"), output{data: []byte("reply")})
	w := r.write
	if len(w.Events) != 2 || w.Events[1].Seq != 9 || len(w.Results) != 2 || w.Snapshot.Seq != 9 || w.Prune != 5 || len(r.outputs) != 2 {
		t.Errorf("got %+v with %d outputs; want two events, results and outputs, snapshot 9 and prune 5", w, len(r.outputs))
	}
	if want := 4*rowCost + 2*len("12") + len("last") + len("reply"); r.bytes != want {
		t.Errorf("the round counts %d bytes, want %d, without the replaced snapshot", r.bytes, want)
	}
	g := gate{flying: &round{next: &r}}
	if g.heldResult("a long state").Key == "" {
		t.Error("the result of an uncommitted command is not found")
	}
}
