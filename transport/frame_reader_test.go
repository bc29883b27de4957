package transport

import (
	"runtime"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/scheduler"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
)

// An exitingHandler ends its goroutine at the frame "exit", and then reports that frame like any other.
type exitingHandler struct {
	actors *scheduler.Scheduler
	got    chan string
}

func (h exitingHandler) Receive(_ member.ID, _ peerlink.Lane, payload []byte) {
	defer func() {
		select {
		case h.got <- string(payload):
		default:
		}
	}()
	if string(payload) == "exit" {
		runtime.Goexit()
	}
}
func (exitingHandler) LinkUp(member.ID)                  {}
func (exitingHandler) LinkDown(member.ID, error)         {}
func (h exitingHandler) Scheduler() *scheduler.Scheduler { return h.actors }

func TestALaneGoesOnAfterItsHandlerHasEndedTheGoroutine(t *testing.T) {
	h := exitingHandler{scheduler.New(), make(chan string, 1)}
	listen := func() Endpoint {
		e, err := TCP{}.Listen(t.Context(), Config{Cluster: "x"}, h)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	sender, receiver := listen(), listen()
	if err := sender.Send(receiver.Self(), peerlink.User, []byte("exit")); err != nil {
		t.Fatal(err)
	}
	<-h.got
	for limit := time.Now().Add(time.Minute); len(h.got) == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatal("no later frame has arrived")
		}
		_ = sender.Send(receiver.Self(), peerlink.User, []byte("later")) // frames are lost while it reconnects
	}
	for _, e := range []Endpoint{receiver, sender} {
		if err := e.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
