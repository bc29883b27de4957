//go:build full || acceptance

package deploytest_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

func TestAHiddenFieldOfAnotherModuleNeedsRemoved(t *testing.T) {
	type form struct{ Schema *jsonschema.Schema }
	codec := entity.Codec(scrambled{wire.CBOR}) // only such a codec allows a recursive state
	atSite(t, func(s *site) {
		_, err := entity.Stored[form]("form", codec).Join(s.node())
		wantText(t, err, "in another module", `"Schema.Types"`)
		_, inModel := persist.Open(s.node(), persist.Model[form]{Name: "form", Options: persist.Options{Codec: scrambled{wire.CBOR}}})
		wantText(t, inModel, "in another module", `"Schema.Types"`)
		advised := regexp.MustCompile(`Removed\("(.*)"\)`).FindStringSubmatch(err.Error())[1]
		must(entity.Stored[form]("form", codec, entity.Removed(strings.Split(advised, `", "`)...)).Join(s.node()))
	})
}
