package transporttest_test

import (
	"testing"

	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/transporttest"
)

func ExampleRun() {
	var t *testing.T // the running test
	transporttest.Run(t, func(*testing.T) transport.Transport { return transport.NewMemory() })
}
