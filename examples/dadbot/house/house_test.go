package house_test

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
	"github.com/troupe-go/troupe/examples/dadbot/dad"
	"github.com/troupe-go/troupe/examples/dadbot/house"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/transport"
)

func TestTranscriptSurvivesAMove(t *testing.T) {
	for _, c := range []house.Config{
		{Style: dad.StateMachine}, {Style: dad.PlainLoop}, {Style: dad.StateMachine, Durable: true}, {Style: dad.PlainLoop, Durable: true},
	} {
		t.Run(fmt.Sprint(c.Style, "/", c.Durable), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { moveAChat(t, c) }) })
	}
}

func moveAChat(t *testing.T, c house.Config) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	c.Record, c.Cluster = audit.Nothing, troupe.Config{
		Transport: transport.NewMemory(), Store: store.NewMemory(), Roles: []string{house.DadRole}, Log: slog.New(slog.DiscardHandler),
	}
	open := func(address string) *house.House {
		c.Cluster.Listen = address
		h, err := house.Open(t.Context(), c)
		check(err)
		t.Cleanup(h.Kill)
		time.Sleep(20 * time.Second)
		return h
	}
	say := func(via *house.House, id string, pause time.Duration) {
		check(via.Send(t.Context(), "#a", dad.Said{ID: id, From: "Ann", Text: "hi", At: time.Now()}))
		time.Sleep(pause)
	}
	first := open("127.0.0.1:1")
	say(first, "1", time.Second)
	second := open("127.0.0.1:2")
	say(second, "2", 3*time.Second)
	say(second, "3", 2*time.Second) // heard before the second joke, and still pending after it
	check(first.Leave())
	say(second, "1", 20*time.Second)
	m, err := actor.Ask(t.Context(), second.Ref("#a"), dad.Recall{})
	check(err)
	got := ""
	for _, l := range m.Lines {
		got += fmt.Sprint(l.ID, l.Batch, " ")
	}
	if want := "1[] joke:1[1] 2[] 3[] joke:2[2] joke:3[3] "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
