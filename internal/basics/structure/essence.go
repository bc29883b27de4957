package structure

import (
	"fmt"
	"slices"
	"strings"
)

// Essence returns a canonical text for a CBOR value, without the map entries that look like zero values. It needs no
// schema, so a build that declares a field and one that only keeps it get the same text. Its form is stored in digests.
func Essence(data []byte) string { return essence(data, 0) }

func essence(data []byte, depth int) string {
	items, isMap, isContainer := CBOR.split(data)
	if !isContainer || depth > maxDepth {
		return fmt.Sprintf("%x", data)
	}
	var parts []string
	for _, it := range items {
		if !isMap {
			parts = append(parts, essence(it.value, depth+1))
		} else if !CBOR.blank(it.value, 0) {
			parts = append(parts, fmt.Sprintf("%x:%s", it.key, essence(it.value, depth+1)))
		}
	}
	if isMap {
		slices.Sort(parts)
	}
	return "(" + strings.Join(parts, " ") + ")"
}
