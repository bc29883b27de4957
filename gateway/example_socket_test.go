package gateway_test

import (
	"context"
	"fmt"
	"net/http/httptest"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Room struct{ Topic string }

var (
	Rooms = entity.InMemory[Room]("room")
	Said  = entity.Push[string](Rooms, "said")
	Speak = entity.Method(Rooms, "speak", func(_ *Room, c entity.Ctx, text string) (entity.None, error) {
		Said(c, text)
		return entity.None{}, nil
	})
	Topic = entity.View(Rooms, "topic", func(room *Room, _ entity.None) (string, error) { return room.Topic, nil })
)

func ExampleSocket() {
	ctx := context.Background()
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	rooms, err := Rooms.In(sandbox)
	check(err)

	api := gateway.New(gateway.AllowAll)
	gateway.Socket(api, "/rooms/{id}/live", rooms, []entity.Operation[Room]{Speak, Topic, Said})
	server := httptest.NewServer(api)
	defer server.Close()

	socket, _, err := websocket.Dial(ctx, server.URL+"/rooms/lobby/live", nil)
	check(err)
	check(socket.Write(ctx, websocket.MessageText, []byte(`{"call":"speak","arg":"hello"}`)))
	for range 3 {
		_, frame, err := socket.Read(ctx)
		check(err)
		fmt.Println(string(frame))
	}
	check(socket.Close(websocket.StatusNormalClosure, ""))
	// Output:
	// {"reset":true}
	// {"view":"topic","value":""}
	// {"push":"said","value":"hello"}
}
