package gateway_test

import (
	"context"
	"fmt"
	"net/http/httptest"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Guest string

func (g Guest) CallerName() string { return string(g) }

// A desk belongs to its latest login. An earlier one cannot take it back by reconnecting.
func ExampleSocket_sessions() {
	desks := entity.InMemory[string]("desk")
	entity.OnConnect(desks, func(latest *string, c entity.Ctx, _ Guest) error {
		session, resumed := c.Session()
		if resumed && session != *latest {
			fmt.Println("refused", session)
			return entity.Error("you have logged in elsewhere")
		}
		fmt.Println("admitted", session)
		*latest = session
		return nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := desks.In(sandbox)
	check(err)
	api := gateway.New(gateway.AllowAll)
	gateway.Socket(api, "/desks/{id}", client, nil)
	server := httptest.NewServer(api)
	defer server.Close()

	// The JavaScript and Go clients name their sessions by themselves.
	for _, session := range []string{"laptop", "phone", "phone.resumed", "laptop.resumed"} {
		socket, _, err := websocket.Dial(context.Background(), server.URL+"/desks/ann?troupe-session="+session, nil)
		check(err)
		_, _, err = socket.Read(context.Background())
		check(err)
		check(socket.CloseNow())
	}
	// Output:
	// admitted laptop
	// admitted phone
	// admitted phone
	// refused laptop
}
