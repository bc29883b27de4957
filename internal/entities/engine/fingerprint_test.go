package engine

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

func TestAResultGetsOneFingerprintUnlessItsKeyIsRenewed(t *testing.T) {
	const kept, hashed = "fpr:k", "fingerprint:d34663b3640f96a3c2f569dd6f3ccbf190419d213731a71e57df4d5a945e0548"
	for _, c := range []struct {
		keepsKeys, renews bool
		want              []string
	}{
		{false, false, []string{"key:k", hashed}},
		{false, true, []string{"key:k", hashed}},
		{true, false, []string{"key:k", kept}},
		{true, true, []string{"key:k", kept, hashed}},
	} {
		var got []string
		for _, r := range withFingerprint([]driver.Result{{Key: resultKey("k")}}, []byte("sum"), c.keepsKeys, c.renews) {
			got = append(got, r.Key)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("keepsKeys %v, renews %v: the rows are %q, want %q", c.keepsKeys, c.renews, got, c.want)
		}
	}
}
