package function

import (
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/internal/workflows/scheduler"
	"github.com/troupe-go/troupe/wire"
)

// This file computes the digests by which a replay compares the arguments of calls and the inputs
// of children. A digest is a hash of the encoded value followed by one of the decoded value, and two
// values are the same if either hash is. The first ignores a type's private caches, and the second
// the codec and the order of fields. An empty digest means that the value is not compared.

const hashSize = 4

func hasOtherArgument(s *runlog.Step, o *scheduler.Op) bool {
	stored, asked := s.Call().Digest, o.Digest
	bothKnown := len(stored) == 2*hashSize && asked != ""
	if s.Check != runlog.CheckID || !bothKnown {
		return false
	}
	return stored[:hashSize] != asked[:hashSize] && stored[hashSize:] != asked[hashSize:]
}

// mayDigest reports whether a run may store the digest of a value that has the named codec. An
// application's codec may encrypt, and a digest would confirm a guess of the value.
func mayDigest(def *Code, codec string) bool {
	builtIn := codec == wire.CBOR.Name() || codec == wire.JSON.Name()
	return builtIn && def.Sealer == nil
}

func argumentDigest(f *Function, call work.EncodedCall) string {
	callee := console.Find(f.Node.Component, call.Type)
	if callee == nil || !mayDigest(f.Def, callee.Codec) {
		return ""
	}
	decode := callee.Methods[call.Method].DecodeArgument
	if decode == nil {
		return ""
	}
	argument, err := decode(call.Arg)
	if err != nil {
		return "" // the callee reports it
	}
	return digestOf(call.Arg, argument)
}

func inputDigest(parent *Code, child *definition.Definition, input []byte) string {
	if !mayDigest(parent, child.CodecName()) {
		return ""
	}
	decoded := child.Input.New()
	if _, err := child.Inputs.Decode(input, decoded); err != nil {
		return "" // the child reports it
	}
	return digestOf(input, decoded)
}

func digestOf(encoded []byte, decoded any) string {
	hash, err := seal.DigestOf(decoded)
	if err != nil {
		return ""
	}
	return string(runlog.Digest(encoded)[:hashSize]) + string(hash[:hashSize])
}
