//go:build full || acceptance

package deploytest_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/jsonschema-go/jsonschema"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

func TestAHiddenFieldOfAnotherModuleGetsOnlyAWarning(t *testing.T) {
	type form struct{ Schema *jsonschema.Schema }
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		forms := entity.Stored[form]("form", entity.Codec(scrambled{wire.CBOR})) // only such a codec allows a recursive state
		join := func(n *troupe.Node) (*entity.Client[form], error) { return forms.Join(n) }
		troupetest.New(t, 1, join, func(_ int, c *troupe.Config) {
			c.Store, c.Log = store.NewMemory(), slog.New(slog.NewTextHandler(&log, nil))
		})
	})
	if !strings.Contains(log.String(), "type=form field=Schema.Types") {
		t.Errorf("got the log %q, want a warning about Schema.Types", log.String())
	}
}
