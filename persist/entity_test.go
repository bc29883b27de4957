package persist

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/erased"
)

// One more word would cost each idle entity 16 bytes.
func TestAnEntityFitsItsAllocationClass(t *testing.T) {
	if size := reflect.TypeFor[Entity[int, erased.Box]]().Size(); size > 176 {
		t.Errorf("an Entity with a boxed state has %d bytes, want at most 176", size)
	}
}
