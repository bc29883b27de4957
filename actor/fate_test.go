package actor_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
)

func TestFates(t *testing.T) {
	cause := errors.New("no home")
	for _, tt := range []struct {
		err  error
		want actor.Fate
	}{
		{cause, actor.Unknown},
		{nil, actor.Unknown},
		{actorhook.Fated(cause, actor.Unknown), actor.Unknown},
		{actorhook.Fated(cause, actor.NotHandled), actor.NotHandled},
		{fmt.Errorf("tell it: %w", actorhook.Fated(cause, actor.Handled)), actor.Handled},
		{actorhook.Fated(actorhook.Fated(cause, actor.Handled), actor.NotHandled), actor.Handled},
		{actorhook.Fated(nil, actor.NotHandled), actor.Unknown},
	} {
		if got := actor.FateOf(tt.err); got != tt.want {
			t.Errorf("fate of %v is %v, want %v", tt.err, got, tt.want)
		}
	}
	if err := actorhook.Fated(cause, actor.NotHandled); err.Error() != cause.Error() || !errors.Is(err, cause) {
		t.Errorf("marked: %v, want the text and the cause of %v", err, cause)
	}
}
