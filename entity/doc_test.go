package entity

import (
	"os"
	"reflect"
	"regexp"
	"testing"
)

// go doc shows no field of an alias, so the comment has to name them.
func TestTheCommentOfShardingNamesEveryField(t *testing.T) {
	source, err := os.ReadFile("type.go")
	if err != nil {
		t.Fatal(err)
	}
	comment := regexp.MustCompile(`(//.*\n)+type Sharding `).Find(source)
	for field := range reflect.TypeFor[Sharding]().Fields() {
		if field.IsExported() && !regexp.MustCompile(`\b`+field.Name+`\b`).Match(comment) {
			t.Errorf("%s is missing", field.Name)
		}
	}
}
