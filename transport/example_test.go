package transport_test

import (
	"fmt"

	"github.com/troupe-go/troupe/transport"
)

func ExampleSecret() {
	// Use the same secret as troupe.Config.Secret on every node. It never appears in logs.
	fmt.Println(transport.Secret("read this with transport.ReadSecret"))
	// Output: [secret]
}
