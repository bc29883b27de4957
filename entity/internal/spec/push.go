package spec

import (
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/entity/internal/callers"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/persist"
)

// A Push is a kind of value that a type's methods send to its connections.
type Push struct {
	Type  *Type
	Name  string
	Value erased.Type
	Codec *erased.Codec
	Err   error // of the declaration; if it is set, the push is not part of its type
}

// DeclarePush adds a push to the type, or else its error.
func (t *Type) DeclarePush(name string, value erased.Type) *Push {
	p := &Push{Type: t, Name: name, Value: value}
	p.Codec, p.Err = value.NewCodec(name+"/push", t.Settings.Codec)
	if name == "" || slices.ContainsFunc(t.Pushes, func(other *Push) bool { return other.Name == name }) {
		p.Err = fmt.Errorf("push %q is unnamed or declared twice", name)
	}
	if p.Err == nil {
		t.Pushes = append(t.Pushes, p)
	}
	t.fail(p.Err)
	return p
}

// Encode returns the push that a method of the type from sends to the named callers. value is a
// pointer.
func (p *Push) Encode(from string, value any, to []string) (m live.Message, err error) {
	switch {
	case p.Err != nil:
		return m, p.Err
	case p.Type.Name != from:
		return m, fmt.Errorf("a method of %s cannot push to the connections of %s", from, p.Type.Name)
	}
	m.Name = p.Name
	m.Data, err = p.Codec.Append(nil, value)
	if len(m.Data) > live.MaxPush {
		m.Data = p.Codec.Fields().Compact(m.Data)
	}
	if len(m.Data) > live.MaxPush {
		return m, fmt.Errorf("%w: %d bytes, limit %d", persist.ErrTooLarge, len(m.Data), live.MaxPush)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(to))) {
		m.To = append(m.To, callers.HashOfName(name))
	}
	return m, err
}

// Decode returns a pointer to the value of a push. It waits while the application's codec is
// unavailable.
func (p *Push) Decode(ctx context.Context, data []byte) (any, error) {
	value := p.Value.New()
	err := codecwait.Retry(ctx, nil, func() error { return Decode(p.Codec, data, value) })
	return value, err
}
