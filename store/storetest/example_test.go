package storetest_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

func ExampleFaulty() {
	db := storetest.NewFaulty(store.NewMemory())
	db.Set(storetest.LoseRequest)
	_, err := db.Holder(context.Background(), "report")
	fmt.Println(errors.Is(err, store.ErrUnknown))
	// Output: true
}
