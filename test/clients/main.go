// Clients is the service that `make clients` generates clients for. It has each kind of route and of type,
// and prints its URL. The programs that call it are in testdata.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

type (
	user struct{ Name string }
	mood string

	message struct {
		ID     uuid.UUID         `json:"id"`
		Text   string            `json:"text" jsonschema:"minLength=1"`
		Mood   mood              `json:"mood"`
		At     time.Time         `json:"at"`
		Labels []string          `json:"labels,omitempty"`
		Counts map[string]uint16 `json:"counts,omitempty"`
		Image  []byte            `json:"image,omitempty"`
		Extra  json.RawMessage   `json:"extra,omitempty"`
	}
	chat struct {
		Author string   `json:"author"`
		Count  int      `json:"count"`
		Last   *message `json:"last"`
	}
	query struct {
		Brief bool `json:"brief,omitempty"`
	}
	order struct {
		Title string `json:"title"`
		Slow  bool   `json:"slow,omitempty"`
	}
	report struct {
		Title string `json:"title"`
	}
	progress struct {
		Status string `json:"status"`
	}
	payment struct {
		Account string `json:"account"`
		Cents   int64  `json:"cents"`
	}
)

func (u user) CallerName() string { return u.Name }

func (mood) Enum() []mood { return []mood{"happy", "sad"} }

const errRude = entity.Error("the message is rude")

var (
	chats = entity.Stored[chat]("chat")
	say   = entity.Method(chats, "say", func(s *chat, c entity.Ctx, m message) (chat, error) {
		if m.Text == "rude" {
			return chat{}, errRude
		}
		author, _ := entity.Caller[user](c)
		*s = chat{author.Name, s.Count + 1, &m}
		return *s, nil
	})
	read = entity.View(chats, "read", func(s *chat, q query) (chat, error) {
		if q.Brief {
			return chat{Author: s.Author, Count: s.Count}, nil
		}
		return *s, nil
	})

	accounts = entity.Stored[int64]("account")
	pay      = entity.Method(accounts, "pay", func(cents *int64, _ entity.Ctx, p payment) (int64, error) {
		*cents += p.Cents
		return *cents, nil
	})

	approved = workflow.NewSignal[order]("approved")
	reports  = workflow.New("report", func(w workflow.Ctx, o order) (_ report, err error) {
		if o.Slow {
			o, err = approved.Wait(w, "approval", time.Hour)
		}
		return report{o.Title}, err
	})
)

func authenticate(r *http.Request, call gateway.Call) (user, error) {
	name, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer token-of-")
	switch {
	case call.Type == "account" && r.Header.Get("X-Hook-Key") == "secret":
		return user{"bank"}, nil
	case call.Type == "account" || !ok:
		return user{}, gateway.ErrUnauthenticated
	}
	return user{name}, nil
}

func routes(node *troupe.Node) (*gateway.API, error) {
	chatClient, chatErr := chats.Join(node)
	accountClient, accountErr := accounts.Join(node)
	runs, runErr := reports.Join(node)
	if err := errors.Join(chatErr, accountErr, runErr); err != nil {
		return nil, err
	}
	api := gateway.Authenticated(authenticate)
	api.Title, api.Security = "Chats", []gateway.SecurityScheme{gateway.BearerAuth()}
	gateway.Post(api, "/tenants/{tenant}/chats/{id}/say", chatClient, say, gateway.Name("say"), gateway.OnError(errRude, http.StatusConflict))
	gateway.Get(api, "/tenants/{tenant}/chats/{id}", chatClient, read, gateway.Name("getChat"), gateway.Summary("Returns a chat."), gateway.Reauthorize())
	gateway.Socket(api, "/tenants/{tenant}/chats/{id}/live", chatClient, []entity.Operation[chat]{say, read}, gateway.Reauthorize())
	gateway.Post(api, "/hooks/payment", accountClient, pay, gateway.AllowUnknownFields(), gateway.Security(gateway.HeaderAuth("X-Hook-Key")),
		gateway.IDFrom(func(_ *http.Request, p payment) string { return p.Account }))
	gateway.Status(api, "/reports/{id}", runs, func(run workflow.Run, _ report) progress { return progress{string(run.Status)} }, gateway.Reauthorize())
	gateway.Run(api, "/reports/{id}", runs, gateway.Name("makeReport"))
	gateway.Run(api, "/reports/{id}/briefly", runs, gateway.Wait(time.Millisecond))
	gateway.Start(api, "/reports/{id}/start", runs)
	gateway.Signal(api, "/reports/{id}/approve", runs, approved)
	gateway.SignalOrStart(api, "/reports/{id}/force", runs, approved, func(order) order { return order{Slow: true} }, gateway.Name("forceReport"))
	gateway.Cancel(api, "/reports/{id}/cancel", runs, gateway.Name("cancelReport"))
	return api, nil
}

func serve() error {
	node, err := troupe.Start(context.Background(), troupe.Config{Name: "clients", Store: store.NewMemory()})
	if err != nil {
		return err
	}
	api, err := routes(node)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Printf("http://%s\n", listener.Addr())
	return http.Serve(listener, api)
}

func main() {
	fmt.Fprintln(os.Stderr, serve())
	os.Exit(1)
}
