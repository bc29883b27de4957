// Dad waits until a chat has been quiet for 2.5 seconds, and then makes one joke about all that was said.
package main

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

type Message struct {
	From string `json:"from"`
	Text string `json:"text"`
}

// A Joke answers a batch of messages. If it could not be made, it has Error instead of Text.
type Joke struct {
	Number int       `json:"number"`
	About  []Message `json:"about"`
	Text   string    `json:"text,omitempty"`
	Error  string    `json:"error,omitempty"`
}

// Dad is the stored state of one chat.
type Dad struct {
	Unread []Message
	Making Joke // Its About is empty unless he is thinking.
	Told   []Joke
}

// Together, these limits keep the state below 1 MiB.
const maxMessageBytes, maxUnread, maxTold = 400, 100, 20

type none = entity.None

var (
	Dads     = entity.Stored[Dad]("dad")
	Hear     = entity.Method(Dads, "hear", (*Dad).Hear)
	Tell     = entity.Method(Dads, "tell", (*Dad).Tell)
	Jokes    = entity.View(Dads, "jokes", func(d *Dad, _ none) ([]Joke, error) { return d.Told, nil })
	MakeJoke = entity.NewTask[Joke, string]("joke", entity.Timeout(time.Minute), entity.Attempts(5))
	Think    entity.Op[Dad, none, none] // Assigned in init, because Think and Tell refer to each other.
)

func init() { Think = entity.Method(Dads, "think", (*Dad).Think) }

// Hear stores a message and restarts the quiet period.
func (d *Dad) Hear(c entity.Ctx, m Message) (none, error) {
	if len(m.From)+len(m.Text) > maxMessageBytes || len(d.Unread) >= maxUnread {
		return none{}, entity.Error("too much for Dad: say less, or wait for his joke")
	}
	d.Unread = append(d.Unread, m)
	d.waitForQuiet(c)
	return none{}, nil
}

func (d *Dad) waitForQuiet(c entity.Ctx) {
	if len(d.Unread) > 0 && len(d.Making.About) == 0 {
		Think.Remind(c, "quiet", deliver.After(2500*time.Millisecond), none{}) // replaces the earlier reminder
	}
}

// Think starts a joke. What is said from now on goes into the next one.
func (d *Dad) Think(c entity.Ctx, _ none) (none, error) {
	d.Making, d.Unread = Joke{Number: d.Making.Number + 1, About: d.Unread}, nil
	entity.Start(c, MakeJoke, d.Making, Tell)
	return none{}, nil
}

// Tell takes the joke, or the error of its last attempt.
func (d *Dad) Tell(c entity.Ctx, result entity.Result[string]) (none, error) {
	joke := d.Making
	joke.Text = result.Value
	if result.Err != nil {
		joke.Error = result.Err.Error()
		c.Log().Warn("cannot make a joke", "messages", len(joke.About), "error", result.Err)
	}
	d.Told = append(d.Told[max(0, len(d.Told)+1-maxTold):], joke)
	d.Making.About = nil
	d.waitForQuiet(c)
	return none{}, nil
}

var puns = []string{
	"I used to hate facial hair, but then it grew on me.",
	"I'm reading a book about anti-gravity. I can't put it down.",
	"I only know 25 letters of the alphabet. I don't know y.",
	"I wanted to be a banker, but I lost interest.",
}

// makeJoke stands for a slow call to a language model.
func makeJoke(ctx context.Context, j Joke) (string, error) {
	select {
	case <-time.After(2 * time.Second):
	case <-ctx.Done():
		return "", ctx.Err()
	}
	for _, m := range j.About {
		if name, found := strings.CutPrefix(m.Text, "I'm "); found {
			return "Hi " + name + ", I'm Dad!", nil
		}
	}
	return puns[j.Number%len(puns)], nil
}

func service(generate func(context.Context, Joke) (string, error)) app.Service {
	return app.Service{Name: "dad", Start: func(_ context.Context, n *app.Node) (http.Handler, error) {
		if err := MakeJoke.Join(n.Node, generate); err != nil {
			return nil, err
		}
		dads, err := Dads.Join(n.Node, n.Sharding)
		if err != nil {
			return nil, err
		}
		api := gateway.New(gateway.AllowAll)
		gateway.Post(api, "/chats/{id}/messages", dads, Hear)
		gateway.Get(api, "/chats/{id}/jokes", dads, Jokes)
		return api, nil
	}}
}

func main() { app.Main(service(makeJoke)) }
