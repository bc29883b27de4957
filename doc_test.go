package troupe_test

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
)

// go doc does not show the fields and methods of an alias, so its comment must list them.
func TestAliasCommentsListEveryField(t *testing.T) {
	for alias, file := range map[reflect.Type]string{
		reflect.TypeFor[troupe.Member](): "node.go", reflect.TypeFor[troupe.View](): "node.go", reflect.TypeFor[troupe.Times](): "config.go",
	} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		comment := string(regexp.MustCompile(`(\t?//.*\n)+(\t|type )` + alias.Name() + ` = `).Find(source))
		for _, f := range reflect.VisibleFields(alias) {
			if f.IsExported() && !strings.Contains(comment, "//\t"+f.Name+" ") {
				t.Errorf("%s does not document %v.%s", file, alias, f.Name)
			}
		}
		for m := range reflect.PointerTo(alias).Methods() {
			if !strings.Contains(comment, "//\t"+m.Name+"(") {
				t.Errorf("%s does not document %v.%s", file, alias, m.Name)
			}
		}
	}
}
