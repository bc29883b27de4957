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
	var source []byte
	for _, file := range []string{"config.go", "events.go", "membership.go", "node.go", "why.go"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	for _, value := range []any{
		troupe.ID{},
		troupe.Address{},
		troupe.Member{},
		troupe.View{},
		troupe.Times{},
		troupe.Wait{},
		troupe.Blocker{},
		troupe.OtherCluster{},
		troupe.Downing{},
		troupe.MemberRemoved{},
		troupe.MemberChanged{},
		troupe.UnreachableMember{},
		troupe.ReachableMember{},
		troupe.LeaderChanged{},
		troupe.RoleLeaderChanged{},
		troupe.SeenChanged{},
		troupe.ReachabilityChanged{},
		troupe.Stalled{},
		troupe.AnotherCluster{},
		troupe.JoinerRefused{},
		troupe.Ignored{},
	} {
		alias := reflect.TypeOf(value)
		comment := string(regexp.MustCompile(`(\t?//.*\n)+(\t|type )\w+ = ` + regexp.QuoteMeta(alias.String()) + `\n`).Find(source))
		for _, f := range reflect.VisibleFields(alias) {
			hasNoData := f.Anonymous && f.Type.Size() == 0
			if f.IsExported() && !hasNoData && !strings.Contains(comment, "//\t"+f.Name+" ") {
				t.Errorf("the comment of %v lacks the field %s", alias, f.Name)
			}
		}
		for m := range reflect.PointerTo(alias).Methods() {
			if !strings.Contains(comment, "//\t"+m.Name+"(") {
				t.Errorf("the comment of %v lacks the method %s", alias, m.Name)
			}
		}
	}
}
