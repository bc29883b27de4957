package control

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
)

// maxSignalTypes bounds the catalog of a program that makes up the names of its signals.
const maxSignalTypes = 10_000

// signalTypes has the signals that this program has declared. A signal belongs to no workflow or
// node, so nothing else knows the type that an operator's JSON must have.
var signalTypes struct {
	sync.Mutex
	byName map[string][]signalType
}

type signalType struct {
	value erased.Type
	codec *erased.Codec
	id    string // a hash of its Go name and its fields
}

// DeclareSignal makes a signal known to [SignalFromJSON] and [Client.CheckUntaken].
func DeclareSignal(name string, value erased.Type, codec *erased.Codec) {
	signalTypes.Lock()
	defer signalTypes.Unlock()
	if signalTypes.byName == nil {
		signalTypes.byName = map[string][]signalType{}
	}
	known := signalTypes.byName[name]
	hasRoom := known != nil || len(signalTypes.byName) < maxSignalTypes
	if hasRoom && !slices.ContainsFunc(known, func(s signalType) bool { return s.value.Type == value.Type }) {
		sum := sha256.Sum256(fmt.Append(nil, value.String(), codec.Schema(), codec.CanKeep()))
		signalTypes.byName[name] = append(known, signalType{value, codec, base64.RawStdEncoding.EncodeToString(sum[:6])})
	}
}

// OtherSignalTypes returns the IDs of the other types that this program declares under a signal's name, and usually
// none. The signal stores them after its keys, which have the same form. A check then knows that they belong to other workflows.
func OtherSignalTypes(name string, value erased.Type) (ids string) {
	const maxOthers = 128
	declared := declaredSignals(name)
	if len(declared) < 2 || len(declared) > maxOthers {
		return ""
	}
	own := slices.IndexFunc(declared, func(s signalType) bool { return s.value.Type == value.Type })
	for _, s := range declared {
		if own >= 0 && s.id != declared[own].id {
			ids += s.id
		}
	}
	return ids
}

func declaredSignals(name string) []signalType {
	signalTypes.Lock()
	defer signalTypes.Unlock()
	return signalTypes.byName[name]
}

// SignalFromJSON encodes a signal as the application would, so that a wrong value cannot stall a run.
// The text may be empty if the type has no data. If several signals have the name, the text must suit
// them all, or else the selector must have the form NAME:TYPE.
func SignalFromJSON(selector, text string) (runlog.SignalMessage, error) {
	name, _, _ := strings.Cut(selector, ":")
	declared := declaredSignals(name)
	var selected []signalType
	var choices []string
	for _, s := range declared {
		choice := name + ":" + s.value.String()
		choices = append(choices, choice)
		if selector == name || selector == choice {
			selected = append(selected, s)
		}
	}
	m, err := encodeSignal(name, text, selected)
	if len(selected) == 0 {
		err = fmt.Errorf("this node's program declares no signal %.80q%.0w", selector, store.ErrBadArgument)
	}
	if err != nil && len(declared) > 1 {
		err = fmt.Errorf("%w; name the signal with the type that this workflow waits for, as one of %q", err, choices)
	}
	return m, err
}

// encodeSignal fails unless all the types give the same encoding.
func encodeSignal(name, text string, types []signalType) (m runlog.SignalMessage, _ error) {
	for i, s := range types {
		value := s.value.New()
		if text != "" || s.value.Type.Size() > 0 {
			if err := strictjson.DecodeInput([]byte(text), value); err != nil {
				return m, fmt.Errorf("signal %q takes a %v as JSON: %w%.0w", name, s.value.Type, err, store.ErrBadArgument)
			}
		}
		data, err := definition.Encode(s.codec, "signal", value)
		if err != nil || i > 0 && !bytes.Equal(data, m.Value) {
			return m, cmp.Or(err, fmt.Errorf("the program declares signal %q with several types%.0w", name, store.ErrBadArgument))
		}
		m = runlog.SignalMessage{Name: name, Value: data, Empties: s.codec.Empties(value), Keys: OtherSignalTypes(name, s.value)}
	}
	return m, nil
}
