package entity_test

import (
	"os"
	"reflect"
	"regexp"
	"testing"

	"github.com/troupe-go/troupe/entity"
)

// go doc shows no field of an alias, so the comment has to name them.
func TestTheCommentOfShardingNamesEveryField(t *testing.T) {
	source, err := os.ReadFile("type.go")
	if err != nil {
		t.Fatal(err)
	}
	comment := regexp.MustCompile(`(//.*\n)+type Sharding `).Find(source)
	for field := range reflect.TypeFor[entity.Sharding]().Fields() {
		if field.IsExported() && !regexp.MustCompile(`\b`+field.Name+`\b`).Match(comment) {
			t.Errorf("%s is missing", field.Name)
		}
	}
}
