package definition

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
)

// A numberedKey marks its payloads with a key, and reads no others.
type numberedKey byte

func (numberedKey) Name() string { return "numbered" }

func (k numberedKey) Append(dst []byte, v any) ([]byte, error) {
	return wire.CBOR.Append(append(dst, byte(k)), v)
}

func (k numberedKey) Decode(data []byte, into any) error {
	if len(data) == 0 || data[0] != byte(k) {
		return errors.New("the payload's key is unknown")
	}
	return wire.CBOR.Decode(data[1:], into)
}

func TestAStartIsRecognizedIfAReleasedNodeHasKeptARetiredKey(t *testing.T) {
	with := func(key numberedKey) (*Definition, []byte) {
		def := New("test", erased.TypeFor[int](), erased.TypeFor[int](), true, Settings{Codec: key})
		input, _ := def.EncodeInput(new(7))
		return def, input
	}
	old, first := with(1)
	current, input := with(2)
	digest, err := old.inputComparer(first).Fingerprint()
	if err != nil {
		t.Fatal(err)
	}
	if err := current.CheckInput(&runlog.Started{Payload: runlog.Payload{Input: input}, Turn: 5, Digest: digest}, input); err != nil {
		t.Errorf("a repeated start gets %v", err)
	}
	if err := current.CheckInput(&runlog.Started{Payload: runlog.Payload{Input: first}, Turn: 5, Digest: digest}, input); err == nil {
		t.Error("a start is accepted although nothing of the run can be read")
	}
}
