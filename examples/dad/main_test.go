package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func startNodes(t *testing.T, n int, s app.Service) *troupetest.Cluster[http.Handler] {
	db := store.NewMemory()
	start := func(node *troupe.Node) (http.Handler, error) { return s.Start(t.Context(), &app.Node{Node: node}) }
	return troupetest.New(t, n, start, func(_ int, c *troupe.Config) { c.Store = db })
}

// post sends a message with its text as the idempotency key, and returns the status.
func post(t *testing.T, api http.Handler, chat, text string) int {
	body := strings.NewReader(fmt.Sprintf(`{"from":"ann","text":%q}`, text))
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/chats/"+chat+"/messages", body)
	request.Header.Set("Idempotency-Key", fmt.Sprintf("%x", text[:min(len(text), 20)]))
	response := httptest.NewRecorder()
	api.ServeHTTP(response, request)
	return response.Code
}

// say repeats a message until it is accepted, as the sender of a webhook does.
func say(t *testing.T, api http.Handler, chat, text string) {
	for range 30 {
		if post(t, api, chat, text) == http.StatusOK {
			return
		}
		time.Sleep(time.Second)
	}
	t.Errorf("chat %s has not accepted %q", chat, text)
}

func jokesOf(t *testing.T, api http.Handler, chat string) (jokes []Joke) {
	response := httptest.NewRecorder()
	api.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/chats/"+chat+"/jokes", nil))
	if err := json.Unmarshal(response.Body.Bytes(), &jokes); err != nil {
		t.Fatalf("the jokes of chat %s: %v in %s", chat, err, response.Body)
	}
	return jokes
}

func TestEveryMessageIsInOneJokeDespiteACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startNodes(t, 3, service(makeJoke))
		const chats = 30
		var want []string
		for i := range 12 {
			want = append(want, fmt.Sprint("message ", i))
		}
		var senders sync.WaitGroup
		for chat := range chats {
			senders.Go(func() {
				time.Sleep(time.Duration(chat) * 200 * time.Millisecond) // The crash finds the chats in different states.
				for i, text := range want {
					say(t, c.App(1+i%2), fmt.Sprint(chat), text)
					time.Sleep(time.Duration(1+i%3) * time.Second)
				}
			})
		}
		time.Sleep(9 * time.Second)
		c.Kill(0)
		time.Sleep(30 * time.Second)
		if err := c.Restart(0); err != nil {
			t.Error(err)
		}
		senders.Wait()
		time.Sleep(2 * time.Minute)
		for chat := range chats {
			var got []string
			for i, joke := range jokesOf(t, c.App(0), fmt.Sprint(chat)) {
				if joke.Number != i+1 || joke.Text != puns[(i+1)%len(puns)] || len(joke.About) == 0 {
					t.Errorf("joke %d of chat %d is %+v", i+1, chat, joke)
				}
				for _, m := range joke.About {
					got = append(got, m.Text)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the jokes of chat %d are about %q, want %q", chat, got, want)
			}
		}
	})
}

func TestAJokeThatFailsForGoodIsListedWithItsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := startNodes(t, 1, service(func(ctx context.Context, j Joke) (string, error) {
			if j.Number == 1 {
				return "", errors.New("not funny")
			}
			return makeJoke(ctx, j)
		})).App(0)
		say(t, api, "family", "hello")
		time.Sleep(3 * time.Second)
		say(t, api, "family", "I'm hungry") // while he thinks
		time.Sleep(5 * time.Minute)
		const want = `[{1 [{ann hello}]  task joke failed after 5 attempts: not funny} {2 [{ann I'm hungry}] Hi hungry, I'm Dad! }]`
		if got := fmt.Sprint(jokesOf(t, api, "family")); got != want {
			t.Errorf("jokes = %s, want %s", got, want)
		}
	})
}

func TestAChatAtItsLimitsKeepsGettingJokes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := startNodes(t, 1, service(makeJoke)).App(0)
		longest := maxMessageBytes - len("ann")
		if post(t, api, "family", strings.Repeat("x", longest+1)) == http.StatusOK {
			t.Error("a message beyond the limit was accepted")
		}
		for i := range maxUnread + 1 {
			status := post(t, api, "family", fmt.Sprintf("%-*d", longest, i))
			if accepted := status == http.StatusOK; accepted != (i < maxUnread) {
				t.Fatalf("message %d has the status %d", i, status)
			}
		}
		for i := range maxTold + 1 {
			time.Sleep(5 * time.Second)
			say(t, api, "family", fmt.Sprint("more ", i))
		}
		time.Sleep(5 * time.Second)
		if jokes := jokesOf(t, api, "family"); len(jokes) != maxTold || jokes[0].Number != 3 {
			t.Errorf("%d jokes are kept, want the last %d", len(jokes), maxTold)
		}
	})
}
