//go:build acceptance

package replay

import (
	"strings"
	"testing"
	"time"
)

func TestAnEditMustFitExactlyOnce(t *testing.T) {
	first := edits[0]
	for _, text := range []string{"package runtime", first.old + first.old} {
		err := applyEdits(map[string]string{first.file: text}, "", edits[:1])
		if err == nil || !strings.Contains(err.Error(), first.file) {
			t.Errorf("with the source %q: got %v, want an error that names %s", text, err, first.file)
		}
	}
}

func TestAProgramRunsWithoutEditsThatDoNotFit(t *testing.T) {
	fitting := edits
	defer func() { edits = fitting }()
	for _, e := range []edit{{"sync/mutex.go", "no such text", ""}, {"runtime/rand.go", "func rand() uint64 {", "$0 noSuchFunction()"}} {
		edits = []edit{e}
		p, err := Build(t.Context(), t.TempDir(), "../../../test/replay/testdata/first", nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := p.Run(t.Context(), Run{Args: []string{"-test.v"}, Timeout: time.Minute})
		if err != nil || p.Inexact == nil || r.Trace != "" || !strings.Contains(r.Log, "TestFirst") {
			t.Errorf("%v: got %+v, the error %v and the reason %v, want a run without a trace", e, r, err, p.Inexact)
		}
	}
}
