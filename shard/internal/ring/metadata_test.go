package ring

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
)

func notes() []Metadata {
	node := member.ID{Address: member.Address{Host: "fe80::1", Port: 65535}, UID: math.MaxInt64}
	return []Metadata{
		{},
		{Node: node, Version: "1.2.3-M1", Impatient: true},
		{Node: node, Agree: "300 shards", Weight: 2.5, Groups: []string{"default", "räume"}, Leaving: true},
		{Node: member.ID{Address: node.Address, UID: -1}, Weight: math.Inf(1)},
	}
}

func TestNotesSurviveTheStore(t *testing.T) {
	for _, want := range notes() {
		data := want.Append(nil)
		if got, err := ParseMetadata(data); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v (%v), want %+v", got, err, want)
		}
		for n := range data {
			if got, err := ParseMetadata(data[:n]); !errors.Is(err, ErrMetadata) {
				t.Errorf("cut to %d of %d bytes: got %+v (%v), want ErrMetadata", n, len(data), got, err)
			}
		}
		if got, err := ParseMetadata(append(data, 0)); !errors.Is(err, ErrMetadata) {
			t.Errorf("with a byte behind: got %+v (%v), want ErrMetadata", got, err)
		}
	}
}

func FuzzParseMetadata(f *testing.F) {
	for _, n := range notes() {
		f.Add(n.Append(nil))
	}
	f.Add([]byte{metadataFormat, 0xff, 0xff, 0xff, 0xff, 0x0f, 'a'})
	f.Fuzz(func(t *testing.T, data []byte) {
		n, err := ParseMetadata(data)
		switch again := n.Append(nil); {
		case err != nil && !errors.Is(err, ErrMetadata):
			t.Errorf("%x: %v is not ErrMetadata", data, err)
		case err == nil && !bytes.Equal(again, data):
			t.Errorf("%x means %+v, which is written as %x", data, n, again)
		}
	})
}
