package tier

import (
	"fmt"
	"testing"
)

func TestParse(t *testing.T) {
	for list, want := range map[string]string{
		"":              "[] true",
		"long, browser": "[long browser processes] true",
		"faults":        "[faults postgres browser processes] true",
		"all":           "[full postgres browser processes faults long] true",
		"long,postgre":  "[] false",
	} {
		groups, err := parse(list)
		if got := fmt.Sprint(groups, err == nil); got != want {
			t.Errorf("%q: got %s, want %s", list, got, want)
		}
	}
}
