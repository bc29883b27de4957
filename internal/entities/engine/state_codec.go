package engine

import (
	"fmt"
	"reflect"
)

// A StateCodec converts a state as for a snapshot.
type StateCodec struct{ m *model }

// NewStateCodec validates a model.
func NewStateCodec(declared Model) (*StateCodec, error) {
	m, err := declared.compile()
	return &StateCodec{m}, err
}

// EncodeState also returns the name of the current version.
func (c StateCodec) EncodeState(state any) (name string, data []byte, err error) {
	data, err = c.m.encodeState(state)
	if err != nil {
		return "", nil, err
	}
	return c.m.StateName, c.m.disambiguate(data), nil
}

// DecodeState upcasts an old version.
func (c StateCodec) DecodeState(name string, data []byte) (state any, unknownFields []string, err error) {
	state = c.m.State.New()
	if name == c.m.StateName {
		unknown, err := c.m.state.Decode(data, state)
		if unknown {
			unknownFields = c.m.state.Dropped(data)
		}
		return state, unknownFields, err
	}
	old, declared := c.m.oldStates[name]
	if !declared {
		return nil, nil, fmt.Errorf("the state's version %.80q is not declared", name)
	}
	value, _, err := old.Decode(data)
	if err == nil {
		reflect.ValueOf(state).Elem().Set(reflect.ValueOf(value))
	}
	return state, nil, err
}
