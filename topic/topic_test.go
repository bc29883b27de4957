package topic_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/topic"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

var races = flag.Int("races", 2000, "rounds of CRD-05; its full size is 100000")

type cluster = *troupetest.Cluster[*topic.Topic[string]]

func inCluster(t *testing.T, n int, f func(*testing.T, cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, n, func(n *troupe.Node) (*topic.Topic[string], error) { return topic.Open[string](n, "news") },
			func(_ int, c *troupe.Config) { c.Downing.DryRun, c.MaxFrame = true, 1<<20 })
		time.Sleep(time.Second)
		f(t, c)
	})
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func open[T any](t *testing.T, n *troupe.Node, name string) *topic.Topic[T] {
	to, err := topic.Open[T](n, name)
	wantError(t, err, nil)
	return to
}

func subscribe[T any](t *testing.T, to *topic.Topic[T], opts ...topic.Option) *topic.Subscription[T] {
	t.Helper()
	s, err := to.Subscribe(t.Context(), opts...)
	wantError(t, err, nil)
	return s
}

func expect(t *testing.T, s *topic.Subscription[string], want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if got, err := s.Next(ctx); got != want || err != nil {
		t.Fatalf("Next = %q, %v; want %q", got, err, want)
	}
}

func TestOneCopyPerNodeAndSlowSubscribers(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c cluster) {
		local, remote := subscribe(t, c.App(0)), subscribe(t, c.App(1))
		few, small := subscribe(t, c.App(1), topic.Buffer(10, 1<<20)), subscribe(t, c.App(1), topic.Buffer(100, 10))
		subscribe(t, c.App(2)).Close()
		synctest.Wait()
		before := c.Node(0).Links().User.SentFrames
		for i := range 100 {
			wantError(t, c.App(0).Publish(fmt.Sprint(i)), nil)
		}
		for i := range 100 {
			expect(t, local, fmt.Sprint(i))
			expect(t, remote, fmt.Sprint(i))
		}
		synctest.Wait()
		got := []uint64{c.Node(0).Links().User.SentFrames - before, few.Dropped(), small.Dropped(), observe.Of(c.Node(1)).Components.TopicDrops()["slow_subscriber"]}
		if want := []uint64{100, 90, 95, 185}; !slices.Equal(got, want) {
			t.Errorf("frames and drops = %v, want %v", got, want)
		}
	})
}

func TestPublishWaitCountsOnlyLostMessages(t *testing.T) {
	for node := range 2 { // the publisher's, then another
		inCluster(t, 3, func(t *testing.T, c cluster) {
			slow := subscribe(t, c.App(node), topic.Buffer(1, 100))
			publish := func(m string, want error, dropped uint64) {
				t.Helper()
				_, err := c.App(0).PublishWait(t.Context(), m)
				wantError(t, err, want)
				time.Sleep(time.Second)
				if total := observe.Of(c.Node(node)).Components.TopicDrops()["slow_subscriber"]; slow.Dropped() != dropped || total != dropped {
					t.Fatalf("after %q: Dropped = %d and Drops = %d, want %d", m, slow.Dropped(), total, dropped)
				}
			}
			publish("fills the buffer", nil, 0)
			time.AfterFunc(time.Second, func() { expect(t, slow, "fills the buffer") })
			publish("accepted on a retry", nil, 0)
			publish("times out", topic.ErrNoSubscribers, 1)
			subscribe(t, c.App(2))
			publish("accepted on another node", nil, 2)
			subscribe(t, c.App(node))
			publish("accepted on the same node", nil, 3)
			expect(t, slow, "accepted on a retry")
		})
	}
}

func TestRefusalAfterTheDeadlineIsCounted(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		slow := subscribe(t, c.App(1), topic.Buffer(1, 100))
		wantError(t, c.App(0).Publish("fills the buffer"), nil)
		c.Network().Delay(c.Address(0), c.Address(1), 200*time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := c.App(0).PublishWait(ctx, "late")
		wantError(t, err, topic.ErrUnconfirmed)
		if time.Sleep(2 * time.Second); slow.Dropped() != 1 {
			t.Errorf("Dropped = %d, want 1", slow.Dropped())
		}
	})
}

func TestCRD04SubscriptionsOfARemovedNode(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c cluster) {
		s := subscribe(t, c.App(3))
		for _, i := range []int{0, 2} { // node 1 learns of the removal late
			c.Network().Delay(c.Address(i), c.Address(1), 5*time.Second)
		}
		c.Kill(3)
		_, err := s.Next(t.Context())
		wantError(t, err, troupe.ErrEnding)
		wantError(t, c.Node(0).Down(t.Context(), c.Address(3)), nil)
		for range 40 {
			time.Sleep(time.Second)
			wantError(t, c.App(0).Publish("x"), nil)
		}
		if drops, v := observe.Of(c.Node(0)).Components.TopicDrops(), c.Node(0).View(); drops["no_subscribers"] != 40 || len(v.Members) != 3 {
			t.Errorf("drops = %v with %d members", drops, len(v.Members))
		}
	})
}

func TestCRD05SubscribeRacesWithTheLastUnsubscribe(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		s := subscribe(t, c.App(1))
		for i := range *races {
			if i%2 == 0 {
				s.Close()
			} else {
				go s.Close()
			}
			s = subscribe(t, c.App(1))
			wantError(t, c.App(0).Publish(fmt.Sprint(i)), nil)
			expect(t, s, fmt.Sprint(i))
		}
	})
}

func TestCRD06PublisherAndSubscriberStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New[any](t, 3, nil) // node 2 never opens a topic
		s := subscribe(t, open[string](t, c.Node(1), "news"))
		news := open[string](t, c.Node(0), "news")
		wantError(t, news.Publish("first"), nil)
		expect(t, s, "first")
		s.Close()
		_, err := news.PublishWait(t.Context(), "unheard")
		wantError(t, err, topic.ErrNoSubscribers)

		late := make(chan *topic.Subscription[string], 1)
		time.AfterFunc(time.Second, func() { late <- subscribe(t, open[string](t, c.Node(1), "news")) })
		r, err := news.PublishWait(t.Context(), "awaited")
		if drops := observe.Of(c.Node(0)).Components.TopicDrops(); err != nil || r != (topic.Result{Nodes: 1, Subscribers: 1}) || drops["no_subscribers"] != 1 {
			t.Errorf("PublishWait = %+v, %v; drops %v", r, err, drops)
		}
		expect(t, <-late, "awaited")
	})
}

func TestSubscriptionsMadeDuringAPartition(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		subscribe(t, c.App(1))
		c.Partition(0)
		_, err := c.App(0).PublishWait(t.Context(), "x")
		wantError(t, err, topic.ErrUnconfirmed)
		var subs []*topic.Subscription[string]
		for i := range 1100 {
			subs = append(subs, subscribe(t, open[string](t, c.Node(1), fmt.Sprint(i))))
		}
		c.Heal()
		time.Sleep(20 * time.Second)
		for i, s := range subs {
			wantError(t, open[string](t, c.Node(0), fmt.Sprint(i)).Publish("healed"), nil)
			expect(t, s, "healed")
		}
	})
}

func TestInvalidMessages(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c cluster) {
		s := subscribe(t, c.App(1))
		wantError(t, c.App(0).Publish(strings.Repeat("x", 1<<20)), transport.ErrTooLarge)
		wantError(t, open[int](t, c.Node(0), "news").Publish(1), nil)
		wantError(t, c.App(0).Publish("valid"), nil)
		_, err := s.Next(t.Context())
		wantError(t, err, wire.ErrUndecodable)
		expect(t, s, "valid")
		s.Close()
		_, err = s.Next(t.Context())
		wantError(t, err, topic.ErrClosed)
	})
}
