// Package adminjson has the JSON documents of the admin routes that package manage writes and the command troupe reads.
package adminjson

// MaxCallBody is the size limit of a call's JSON argument.
const MaxCallBody = 1 << 20

// The codes with which a stopped node answers GET /cluster/overview.
const (
	CodeLeft    = "left"    // it left the cluster gracefully
	CodeStopped = "stopped" // it stopped for another reason
)

// An Excerpt is a stored value as text of a bounded length. It is not nested JSON, because a browser
// would round its 64-bit integers.
type Excerpt struct {
	Text      string `json:"text"`                // JSON, or "base64:" and the bytes of a value in another codec
	Truncated bool   `json:"truncated,omitempty"` // Text is only the start
}
