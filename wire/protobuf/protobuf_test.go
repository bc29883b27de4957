package protobuf_test

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/wire/protobuf"
)

func Example() {
	type number = wrapperspb.Int64Value // any generated type
	sums := entity.EventSourced("sum", func(sum *number, event any) { sum.Value += event.(*number).GetValue() },
		entity.Codec(protobuf.Codec), entity.Event[*number]("added"), entity.SnapshotEvery(2))
	add := entity.Method(sums, "add", func(sum *number, c entity.Ctx, n *number) (int64, error) {
		c.Emit(n)
		return sum.GetValue(), nil
	})

	sandbox := entity.NewStrictSandbox()
	client, err := sums.In(sandbox)
	if err != nil {
		panic(err)
	}
	defer sandbox.Close()
	for range 3 {
		fmt.Println(add(context.Background(), client, "a", wrapperspb.Int64(5)))
		sandbox.Restart()
	}
	// Output:
	// 5 <nil>
	// 10 <nil>
	// 15 <nil>
}

type request[B any] struct {
	Body  B
	Reply actor.Reply[*structpb.Value]
}

func (q request[B]) WithReply(r actor.Reply[*structpb.Value]) any { q.Reply = r; return q }

func TestProtocol(t *testing.T) {
	type asked = request[*structpb.Value]
	with, oneof := wire.With(protobuf.Codec), structpb.NewStringValue("x")
	p := wire.MustProtocol[any](wire.Message("tell", oneof, with), wire.Request("ask", asked{}, with))
	if m, err := p.Roundtrip(oneof); err != nil || m.(*structpb.Value).GetStringValue() != "x" {
		t.Errorf("tell: %v, %v", m, err)
	}
	if m, err := p.Roundtrip(asked{Body: oneof}); err != nil || m.(asked).Body.GetStringValue() != "x" {
		t.Errorf("ask: %v, %v", m, err)
	}
	type mixed struct {
		*structpb.Value
		More int
	}
	for _, e := range []wire.Entry{wire.Message("a", mixed{}, with), wire.Request("b", request[[]*structpb.Value]{}, with)} {
		if _, err := wire.NewProtocol[any](e); err == nil {
			t.Error("a type that would lose data was accepted")
		}
	}
}
