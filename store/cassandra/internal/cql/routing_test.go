package cql

import (
	"strings"
	"testing"
	"time"
)

func TestAPartitionedServerIsDisconnectedAtTheFirstFastProbe(t *testing.T) {
	const fast, slow = time.Millisecond, probeTimeout / 2
	disconnected, a := disconnectedHosts{}, map[string]bool{"a": true}
	for i, probe := range []struct {
		failed  map[string]bool
		slowest time.Duration
		want    string
	}{{a, slow, ""}, {a, fast, "a"}, {a, fast, ""}, {nil, slow, ""}, {a, fast, "a"}} {
		if got := strings.Join(disconnected.update(probe.failed, probe.slowest), " "); got != probe.want {
			t.Errorf("probe %d disconnects %q, want %q", i, got, probe.want)
		}
	}
}
