package sbr

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

func TestAPointerIsTheSameStrategy(t *testing.T) {
	s := Settings{Strategy: &LeaseMajority{AcquireDelay: 2 * time.Second}}
	if got := s.Margin(3); got != 14*time.Second {
		t.Errorf("Margin = %v, want 14s: 7 s of stability, the delay and 5 s for the request", got)
	}
	r := NewResolver(member.ID{}, "default", s)
	r.AllowPause()
	if !r.pause.allowed {
		t.Error("the majority would not wait for the store")
	}
	for _, invalid := range []Strategy{&StaticQuorum{}, &LeaseMajority{AcquireDelay: -1}, &KeepOldest{Role: "dc-a"}, &KeepMajority{Role: " a"}} {
		if (Settings{Strategy: invalid}).Validate() == nil {
			t.Errorf("%#v is accepted", invalid)
		}
	}
}
