package crdt_test

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
)

func ExampleORSet() {
	alice, bob := crdt.NewWriter(troupe.ID{UID: 1}), crdt.NewWriter(troupe.ID{UID: 2})
	list := crdt.ORSet[string]{}.Add(alice, "eggs").Add(alice, "milk")

	// Alice clears her copy while Bob adds to his.
	hers := list.Clear()
	his := list.Add(bob, "milk").Add(bob, "tea")

	fmt.Println(slices.Collect(hers.Merge(his).All()))
	// Output: [milk tea]
}
