package main

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestRecipes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect := func(got any, want string) {
			t.Helper()
			if fmt.Sprint(got) != want {
				t.Fatalf("got %v, want %s", got, want)
			}
		}
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		rooms, err := Rooms.In(sandbox)
		expect(err, "<nil>")
		as := func(p Player) context.Context {
			ctx, err := entity.WithCaller(t.Context(), p)
			expect(err, "<nil>")
			return ctx
		}
		connect := func(p Player) (next func() (entity.Chunk[Line], error, bool), leave func()) {
			next, leave = iter.Pull2(Said.Listen(as(p), rooms, "a"))
			t.Cleanup(leave)
			first, err, _ := next()
			expect(fmt.Sprint(first.Reset, err), "true <nil>")
			return next, leave
		}
		seats := func() string { return fmt.Sprint(Seats(as("eve"), rooms, "a", entity.None{})) }
		// During an upgrade, an older node needs the caller, which the watch of a plain View would not send.
		_, err = Seats(t.Context(), rooms, "a", entity.None{})
		expect(err, entity.ErrNoCaller.Error())

		ann, _ := connect("ann")
		_, bobLeaves := connect("bob")
		_, carlLeaves := connect("carl")
		connect("dan")
		bobLeaves()
		carlLeaves()
		time.Sleep(9 * time.Second)
		for _, err := range Said.Listen(as("eve"), rooms, "a") {
			expect(err, "the room is full")
		}
		connect("bob")
		time.Sleep(2 * time.Second)
		expect(seats(), "[ann bob dan] <nil>")

		for _, text := range []string{"one", "two"} {
			_, err = Say(as("bob"), rooms, "a", text)
			expect(err, "<nil>")
		}
		heard, err, _ := ann()
		expect(err, "<nil>")
		missed, err := History(as("ann"), rooms, "a", heard.Value.Seq)
		expect(fmt.Sprint(len(missed), err), "1 <nil>")
		expect(heard.Value.Text+" "+missed[0].Text, "one two")

		_, err = Say(as("bob"), rooms, "new", "its first change")
		expect(err, "<nil>")
		expect(fmt.Sprint(History(as("ann"), rooms, "new", 0)), "[{1 bob its first change}] <nil>")
	})
}
