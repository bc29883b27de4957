package actortest_test

import (
	"testing"

	"github.com/troupe-go/troupe/actor/actortest"
)

func Example() {
	var t *testing.T // the running test
	probe := actortest.NewProbe[string](t)
	actortest.Tell(t, probe.Ref(), "hello")
	t.Log(probe.All())
}
