package work

// An EncodedCall is a call of a durable entity type, with its argument encoded.
type EncodedCall struct {
	Type, Method string
	Arg          []byte
}

// RawResult, as the value of an entity.Result, keeps a result of any type encoded.
type RawResult []byte
