package builds

import (
	"bytes"
	"compress/zlib"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/structure"
)

func stateWith(fields ...string) Type {
	forms := map[string]string{"": "cbor struct"}
	for _, field := range fields {
		forms["."+field] = "int64"
	}
	summary := structure.Summary{Name: "till", Storage: structure.Stored, States: map[string]map[string]string{"state": forms}}
	return Type{Record: structure.Record{Summary: summary}}
}

func TestARestartChangesNoLedger(t *testing.T) {
	l, now := new(ledger), time.Unix(1, 0)
	for _, t := range []Type{stateWith("A"), stateWith("A", "B"), stateWith("A")} {
		l.enter(t, nil, now)
	}
	before := l.encode()
	l.enter(stateWith("A"), nil, now.Add(time.Hour))
	if l.differsFrom(before) || len(l.Bindings) != 2 {
		t.Errorf("a restart has changed the ledger from %s to %s, want two unchanged bindings", before, l.encode())
	}
}

// A ledger that decodes must be usable, whatever has damaged it.
func FuzzLedger(f *testing.F) {
	l := new(ledger)
	l.enter(stateWith("A", "B"), nil, time.Unix(1, 0))
	l.enter(stateWith("A"), nil, time.Unix(2, 0))
	f.Add(l.encode())
	f.Add([]byte(`{"bindings":[{"age":-1},{"age":9,"value":{"Role":"state","Name":"state"}}]}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var record bytes.Buffer
		w := zlib.NewWriter(&record)
		_, _ = w.Write(text)
		_ = w.Close()
		l := decodeLedger(record.Bytes())
		if l == nil {
			return
		}
		next := stateWith("A", "C")
		next.Removed = []string{"B"}
		l.judge(next, structure.SkippedValue{Key: structure.Key{Role: structure.State, Name: "state", Path: ".B"}})
		l.enter(next, l.refusals(next, true), time.Unix(3, 0))
		if refusals := l.refusals(next, true); len(refusals) > 0 {
			t.Errorf("the restart of an entered declaration is refused: %+v", refusals)
		}
	})
}
