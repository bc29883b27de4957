package troupe_test

import (
	"fmt"

	"github.com/troupe-go/troupe"
)

// A higher threshold suits a network on which heartbeats arrive unevenly.
func ExampleConfig_phiThreshold() {
	fmt.Println(troupe.Config{PhiThreshold: 12}.Validate())
	fmt.Println(troupe.Config{PhiThreshold: 40}.Validate())
	// Output:
	// <nil>
	// PhiThreshold is 40: use 8 to 16
}
