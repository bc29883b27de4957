package index

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// releasedRecord has the fields of release 0.5.0.
type releasedRecord struct {
	Unique                                 bool
	Declarers                              map[string]bool
	Nonce, Phase, Builder, Entity, Blocked string
	Since                                  time.Time
	Key                                    []byte
	Done, Unlisted                         int64
	Failures                               []failure
}

func TestRecordPassesThroughTheReleasedForm(t *testing.T) {
	failures := []failure{newFailure("a", conflictReason+"b"), newFailure("c", pendingReason)}
	for want, p := range map[string]progress{
		`ready "ready" true 1`:        {Phase: phaseReady, built: true, Failures: failures},
		`ready "" true 0`:             {Phase: phaseEntities, built: true, Entity: "e"},
		`entities "entities" false 1`: {Phase: phaseEntities, Entity: "e", Failures: failures},
	} {
		data, _ := record{progress: p}.encode()
		if own := decodeRecord(data, time.Now()).progress; !reflect.DeepEqual(own, p) {
			t.Errorf("%s is read as %+v", data, own)
		}
		var old releasedRecord
		_ = json.Unmarshal(data, &old)
		data, _ = json.Marshal(old)
		r := decodeRecord(data, time.Now())
		if got := fmt.Sprintf("%s %q %t %d", old.Phase, r.Phase, r.built, r.missing()); got != want {
			t.Errorf("%+v: got %s, want %s", p, got, want)
		}
	}
}

func TestEndOfAFirstBuild(t *testing.T) {
	for name, c := range map[string]struct {
		reason           string
		rounds, unlisted int
		want             phase
	}{
		"a damaged entity is left out":             {"checksum mismatch", 1, 0, phaseReady},
		"a silent one is awaited":                  {pendingReason, 1, 0, phaseFailures},
		"but not for ever":                         {pendingReason, 2, 0, phaseReady},
		"the codec is":                             {codecReason, 9, 0, phaseFailures},
		"release 0.5.0 may have counted an outage": {"checksum mismatch", 1, 1, phaseRows},
	} {
		p := progress{Phase: phaseFailures, Unlisted: int64(c.unlisted)}
		for range c.rounds {
			p = p.after(page{ids: []string{"e"}}, []failure{newFailure("e", c.reason)}, time.Now())
		}
		if p.Phase != c.want || len(p.Failures) != 1 {
			t.Errorf("%s: got %+v, want the phase %q", name, p, c.want)
		}
	}
}

func FuzzSealedCursor(f *testing.F) {
	f.Add("YW5u")
	f.Add(strings.Repeat("A", 60))
	shared := newCatalog(store.NewMemory(), driver.TypeID{Cluster: "c", Type: "t"})
	one, other := &Cursors{catalog: shared}, &Cursors{catalog: shared}
	f.Fuzz(func(t *testing.T, text string) {
		sealed, _ := one.Seal(t.Context(), text)
		opened, err := other.Open(t.Context(), sealed)
		_, forged := other.Open(t.Context(), sealedMark+text)
		if opened != text || err != nil || !errors.Is(forged, errCursor) {
			t.Errorf("%q comes back as %q, %v; forged, it gives %v", text, opened, err, forged)
		}
	})
}
