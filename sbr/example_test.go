package sbr_test

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/sbr"
)

func Example() {
	// Use these settings as troupe.Config.Downing on every node.
	downing := sbr.Settings{Strategy: sbr.StaticQuorum{Size: 3}, StableAfter: 10 * time.Second}
	fmt.Println(downing.Strategy.Name())
	// Output: static-quorum
}
