package engine

import (
	"reflect"
	"testing"
)

// Package entity adds three words. One more would cost each idle entity 16 bytes.
func TestAnEntityFitsItsAllocationClass(t *testing.T) {
	if size := reflect.TypeFor[Entity]().Size(); size+3*8 > 208 {
		t.Errorf("an Entity has %d bytes, want at most 184", size)
	}
}
