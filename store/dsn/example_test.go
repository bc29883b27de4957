package dsn_test

import (
	"fmt"

	"github.com/troupe-go/troupe/store/dsn"
)

func ExamplePublic() {
	fmt.Println(dsn.Public("postgres://ann:hunter2@db/shop?sslmode=require"))
	// Output: postgres://ann@db/shop
}
