package actorhook_test

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
)

func TestAPromiseHasTheLayoutOfAReply(t *testing.T) {
	promise, reply := reflect.TypeFor[actorhook.Promise[string]](), reflect.TypeFor[actor.Reply[string]]()
	if promise.NumField() != reply.NumField() {
		t.Fatalf("a Promise has %d fields, want the %d of a Reply", promise.NumField(), reply.NumField())
	}
	for i := range promise.NumField() {
		if got, want := promise.Field(i).Type, reply.Field(i).Type; got != want {
			t.Errorf("field %d of a Promise is a %v, want %v", i, got, want)
		}
	}
}
