// Package protobuf encodes generated Protocol Buffers types as messages, events and state.
package protobuf

import (
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/wire"
)

// Codec is for wire.With and entity.Codec. It encodes a generated message, or a request struct
// that has only an exported message field and an actor.Reply. Other values, such as an integer
// reply, use [wire.CBOR]. Unknown protobuf fields are preserved.
var Codec wire.Codec = codec{}

type codec struct{}

func (codec) Name() string { return "protobuf" }

var (
	messageType = reflect.TypeFor[proto.Message]()
	actorPath   = reflect.TypeFor[actor.Error]().PkgPath()
)

// isMessage excludes a struct that embeds a message: its other fields would be lost.
func isMessage(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || !reflect.PointerTo(t).Implements(messageType) {
		return false
	}
	for f := range t.Fields() {
		if f.Anonymous {
			return false
		}
	}
	return true
}

// bodyOf returns the index of a request's message field.
func bodyOf(t reflect.Type) (int, bool) {
	for i := 0; t.Kind() == reflect.Struct && t.NumField() == 2 && i < 2; i++ {
		body, reply := t.Field(i), t.Field(1-i).Type
		if body.IsExported() && isMessage(body.Type) && reply.PkgPath() == actorPath && strings.HasPrefix(reply.Name(), "Reply[") {
			return i, true
		}
	}
	return 0, false
}

// For lets package wire validate the types that fall back to CBOR.
func (c codec) For(t reflect.Type) wire.Codec {
	if _, ok := bodyOf(t); ok || isMessage(t) {
		return c
	}
	return wire.CBOR
}

func body(v reflect.Value) (reflect.Value, bool) {
	if !v.IsValid() {
		return v, false
	}
	if i, ok := bodyOf(v.Type()); ok {
		return v.Field(i), true
	}
	return v, isMessage(v.Type())
}

func (codec) Append(dst []byte, value any) ([]byte, error) {
	v, ok := body(reflect.ValueOf(value))
	if !ok {
		return wire.CBOR.Append(dst, value)
	}
	if v.Kind() == reflect.Struct {
		p := reflect.New(v.Type())
		p.Elem().Set(v)
		v = p
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, v.Interface().(proto.Message))
}

func (codec) Decode(data []byte, into any) error {
	p := reflect.ValueOf(into)
	if p.Kind() != reflect.Pointer || p.IsNil() {
		return fmt.Errorf("protobuf: cannot decode into %T", into)
	}
	v, ok := body(p.Elem())
	switch {
	case !ok:
		return wire.CBOR.Decode(data, into)
	case v.Kind() == reflect.Struct:
		v = v.Addr()
	default:
		v.Set(reflect.New(v.Type().Elem()))
	}
	return proto.Unmarshal(data, v.Interface().(proto.Message))
}
