package house_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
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

// A pair is a cluster of two, whose chat runs on host and is used through edge.
type pair struct {
	t          *testing.T
	host, edge *house.House
	said       int
}

// eachDad runs a test with each kind of Dad, in virtual time.
func eachDad(t *testing.T, test func(*testing.T, house.Config)) {
	for name, c := range map[string]house.Config{
		"states": {Style: dad.StateMachine}, "loop": {Style: dad.PlainLoop}, "durable": {Style: dad.StateMachine, Durable: true},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, c) }) })
	}
}

func startPair(t *testing.T, c house.Config) *pair {
	c.Record, c.Cluster = audit.Nothing, troupe.Config{
		Transport: transport.NewMemory(), Store: store.NewMemory(), Roles: []string{house.DadRole}, Log: slog.New(slog.DiscardHandler),
	}
	open := func(address string) *house.House {
		c.Name, c.Cluster.Listen = address, address
		h, err := house.Open(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(h.Kill)
		time.Sleep(20 * time.Second)
		return h
	}
	p := &pair{t: t, host: open("127.0.0.1:1"), edge: open("127.0.0.1:2")}
	if p.recall().Node != p.host.Name() {
		p.host, p.edge = p.edge, p.host
	}
	return p
}

// say sends a message, and waits for as long as the default generator needs to answer it.
func (p *pair) say(text string) {
	p.said++
	if err := p.edge.Send(p.t.Context(), "#a", dad.Said{ID: fmt.Sprint(p.said), From: "Ann", Text: text, At: time.Now()}); err != nil {
		p.t.Fatal(err)
	}
	time.Sleep(6 * time.Second)
}

func (p *pair) recall() dad.Memory {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
	defer cancel()
	m, err := actor.Ask(ctx, p.edge.Ref("#a"), dad.Recall{})
	if err != nil {
		p.t.Fatal(err)
	}
	return m
}

func (p *pair) jokes() (texts, about []string) {
	for _, l := range p.recall().Lines {
		if l.From == dad.Bot {
			texts, about = append(texts, l.Text), append(about, l.Batch...)
		}
	}
	return texts, about
}

func (p *pair) leave() {
	began := time.Now()
	if err := p.host.Leave(); err != nil || time.Since(began) > 2*time.Second {
		p.t.Errorf("the leave returned %v after %v", err, time.Since(began))
	}
}

func TestEveryMessageIsInOneJokeWhateverTheGeneratorDoes(t *testing.T) {
	faults := map[string]func(call, test context.Context) error{
		"fails":               func(_, _ context.Context) error { return errors.New("over quota") },
		"hangs":               func(call, _ context.Context) error { <-call.Done(); return call.Err() },
		"ignores its context": func(_, test context.Context) error { <-test.Done(); return test.Err() },
		"is slow": func(call, _ context.Context) error {
			select {
			case <-time.After(40 * time.Second):
			case <-call.Done():
			}
			return call.Err()
		},
	}
	events := map[string]func(*pair){"stays": func(*pair) {}, "leaves": (*pair).leave, "crashes": func(p *pair) { p.host.Kill() }}
	for faultName, fault := range faults {
		for eventName, event := range events {
			t.Run(faultName+"/the host "+eventName, func(t *testing.T) {
				eachDad(t, func(t *testing.T, c house.Config) {
					var repaired atomic.Bool
					c.Dad.Generate = func(ctx context.Context, _ []dad.Said, _ []string) (string, error) {
						if repaired.Load() {
							return "ha", nil
						}
						return "ha", fault(ctx, t.Context())
					}
					p := startPair(t, c)
					p.say("one")
					p.say("two")
					if lines := p.recall().Lines; len(lines) != 2 {
						t.Errorf("while he thinks, the transcript is %v", lines)
					}
					event(p)
					repaired.Store(true)
					time.Sleep(90 * time.Second)
					if _, about := p.jokes(); !slices.Equal(about, []string{"1", "2"}) {
						t.Errorf("the jokes are about %v, want 1 and 2", about)
					}
				})
			})
		}
	}
}

func TestGeneratorGetsTheBatchAndTheJokesAlsoAfterAMove(t *testing.T) {
	eachDad(t, func(t *testing.T, c house.Config) {
		c.Dad.Generate = func(_ context.Context, batch []dad.Said, told []string) (string, error) {
			return fmt.Sprint(batch[0].From, ":", batch[0].Text, told), nil
		}
		p := startPair(t, c)
		p.say("one")
		p.leave()
		p.say("two")
		if got, _ := p.jokes(); !slices.Equal(got, []string{"Ann:one[]", "Ann:two[Ann:one[]]"}) {
			t.Errorf("the jokes are %q", got)
		}
	})
}

func TestDefaultPunsFitAndNeverRepeat(t *testing.T) {
	eachDad(t, func(t *testing.T, c house.Config) {
		p := startPair(t, c)
		p.say("Who cleared the Caches?")
		p.say("Now there is a deadlock.")
		p.say("The cache again.")
		p.leave()
		for range 50 {
			p.say("cache, deadlock, singleton")
		}
		jokes, _ := p.jokes()
		for i, word := range []string{"cache", "deadlock", "UDP", "singleton"} {
			if !strings.Contains(jokes[i], word) {
				t.Errorf("joke %d is %q, want the one about %s", i, jokes[i], word)
			}
		}
		slices.Sort(jokes)
		if distinct := len(slices.Compact(jokes)); distinct != p.said {
			t.Errorf("%d distinct jokes for %d messages", distinct, p.said)
		}
	})
}
