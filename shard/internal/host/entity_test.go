package host

import (
	"testing"
	"unsafe"
)

// What an entity costs is what millions of them cost.
func TestEntitiesAreSmall(t *testing.T) {
	if got := unsafe.Sizeof(Entity{}); got > 64 {
		t.Errorf("an entity has %d bytes, want at most 64", got)
	}
	if got := unsafe.Sizeof(limitEntry{}); got > 80 {
		t.Errorf("a turn has %d bytes, want at most 80", got)
	}
	none := limiters{}
	if turn := none.entriesOf(&Entity{}); turn != nil {
		t.Errorf("an entity under no limit has a turn: %v", turn)
	}
}
