package extension

import "errors"

// ErrUnfinished marks the timeout of an operation with several requests, some of which the store has
// answered. The store is slow but not absent, and a repeat continues behind those requests.
var ErrUnfinished = errors.New("the store has answered only a part of the requests in time")
