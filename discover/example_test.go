package discover_test

import (
	"fmt"

	"github.com/troupe-go/troupe/discover"
)

func ExampleParse() {
	// Use the result as troupe.Config.Contacts.
	fmt.Println(discover.Parse("127.0.0.1:25520,127.0.0.1:25521"))
	// Output: list 127.0.0.1:25520,127.0.0.1:25521 <nil>
}
