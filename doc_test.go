package troupe_test

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
)

// go doc does not show the fields of an alias, so its comment must list them.
func TestAliasCommentsListEveryField(t *testing.T) {
	for file, alias := range map[string]any{"node.go": troupe.View{}, "config.go": troupe.Times{}} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range reflect.VisibleFields(reflect.TypeOf(alias)) {
			if f.IsExported() && !strings.Contains(string(source), "//\t"+f.Name+" ") {
				t.Errorf("%s does not document %T.%s", file, alias, f.Name)
			}
		}
	}
}
