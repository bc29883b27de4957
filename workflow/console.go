package workflow

import (
	"context"

	"github.com/troupe-go/troupe/internal/operations/console"
)

var startRequests = ownCodec[startRequest]()

// registerStart lets the management API start runs.
func (m *manager) registerStart() {
	if m.kind.retired {
		return
	}
	start := console.Method{Name: console.StartRun, Argument: m.encodeFilledStart, DecodeResult: func([]byte) (any, error) { return &none, nil }}
	console.Register(m.node.Component, console.StarterOf(TypePrefix+m.kind.name), &console.Type{
		Durable: true, Methods: map[string]console.Method{start.Name: start},
		Call: func(ctx context.Context, id, _ string, arg []byte) ([]byte, error) {
			var r startRequest
			if _, err := startRequests.Decode(arg, &r); err != nil {
				return nil, err
			}
			return nil, m.public.core.start(ctx, id, r)
		},
	})
}

func (m *manager) encodeFilledStart(fill func(input any) error) ([]byte, error) {
	input := m.kind.input.New()
	if err := fill(input); err != nil {
		return nil, err
	}
	data, err := m.kind.encodeInput(input)
	if err != nil {
		return nil, err
	}
	return startRequests.Append(nil, &startRequest{Input: data, Empties: m.kind.inputs.Empties(input)})
}
