package sbr

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/downing"
)

func TestAPointerIsTheSameStrategy(t *testing.T) {
	got := internals{}.ForResolver(Settings{Strategy: &LeaseMajority{Role: "a", AcquireDelay: time.Second}})
	if want := (downing.LeaseMajority{Role: "a", AcquireDelay: time.Second}); got.Strategy != want {
		t.Errorf("the resolver gets %#v, want %#v", got.Strategy, want)
	}
	for _, invalid := range []Strategy{&StaticQuorum{}, &LeaseMajority{AcquireDelay: -1}, &KeepOldest{Role: "dc-a"}, &KeepMajority{Role: " a"}} {
		if (internals{}).ForResolver(Settings{Strategy: invalid}).Validate() == nil {
			t.Errorf("%#v is accepted", invalid)
		}
	}
}
