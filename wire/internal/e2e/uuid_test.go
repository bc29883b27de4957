// Package e2e tests package wire with third-party types. In wire's own tests, `go mod tidy` would
// download their modules for every user.
package e2e

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/google/uuid"

	"github.com/troupe-go/troupe/wire"
)

type order struct {
	ID    uuid.UUID
	Items []uuid.UUID
	Buyer *uuid.UUID
}

func TestUUIDsTakeTheFastPathWithTheLibrarysEncoding(t *testing.T) {
	codec, err := wire.NewValue[order]("order", wire.CBOR)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []uuid.UUID{uuid.Nil, uuid.Max, uuid.NameSpaceURL} {
		o := order{id, []uuid.UUID{uuid.NameSpaceDNS, id}, &id}
		got, err := codec.Append(nil, &o)
		want, wantErr := wire.CBOR.Append(nil, o)
		if !bytes.Equal(got, want) || err != nil || wantErr != nil {
			t.Fatalf("%v is encoded as %x, %v; the library gives %x, %v", o, got, err, want, wantErr)
		}
		if back, _, err := codec.Decode(got); !reflect.DeepEqual(back, o) || err != nil {
			t.Errorf("%x is decoded as %v, %v; want %v", got, back, err, o)
		}
		if n := testing.AllocsPerRun(10, func() { got, _ = codec.Append(got[:0], &o) }); n > 0 {
			t.Errorf("encoding %v takes %v allocations, want none", o, n)
		}
	}
}
