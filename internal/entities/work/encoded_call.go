package work

// An EncodedCall is a call of a durable entity type, with its argument encoded.
type EncodedCall struct {
	Type, Method string
	Arg          []byte
	// Nonce is set for a request that its sender may make again. Requests with the same one get the same
	// results from entity.Ctx.Key.
	Nonce uint64
}

// RawResult, as the value of an entity.Result, keeps a result of any type encoded.
type RawResult struct {
	Data    []byte
	Fitness Fitness // also set beside an error
}
