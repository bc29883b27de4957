package limit

import "time"

// Settings are the numbers of a limit. Zero means no limit.
type Settings struct {
	PerKey, Total int
	Interval      time.Duration // between two grants
	Burst         int           // grants that may come early

	keyInterval time.Duration // between two grants to one key
	paused      bool
	keys        map[uint64]keySettings // of those with an override
}

// A Client is one kind of task or workflow on one node.
type Client struct {
	Node int64  `cbor:"1,keyasint"` // its UID
	Type string `cbor:"2,keyasint"`
}

// A Record is what outlasts an Arbiter. It is stored.
type Record struct {
	Epoch   int64    `cbor:"1,keyasint"`           // rises with each Arbiter
	Clients []Client `cbor:"2,keyasint,omitempty"` // that may hold permits
	Next    int64    `cbor:"3,keyasint,omitempty"` // when the rate allows a grant, without its burst
}

// A Ticket asks for one permit.
type Ticket struct {
	ID       uint64 `cbor:"1,keyasint"` // unique for its client
	Key      uint64 `cbor:"2,keyasint"` // a hash
	Priority int    `cbor:"3,keyasint,omitempty"`
	Since    int64  `cbor:"4,keyasint,omitempty"` // its age; the lowest goes first
	Held     bool   `cbor:"5,keyasint,omitempty"` // it was granted earlier
	Retry    bool   `cbor:"6,keyasint,omitempty"` // an attempt has failed
	Returned bool   `cbor:"7,keyasint,omitempty"` // it has missed its turn for lack of a slot, and keeps it
	Group    uint32 `cbor:"8,keyasint,omitempty"` // keeps the tickets of one run together among those of one age
}

// A Report has a client's changes. The client sends one at a time, and takes grants only from the answer
// to its latest. It must not go back to an earlier epoch.
type Report struct {
	Client  Client   `cbor:"1,keyasint"`
	Epoch   int64    `cbor:"2,keyasint"`
	Number  uint64   `cbor:"3,keyasint"`           // rises by one
	Reset   bool     `cbor:"4,keyasint,omitempty"` // it replaces all earlier reports
	More    bool     `cbor:"5,keyasint,omitempty"` // further held tickets of a reset follow
	Added   []Ticket `cbor:"6,keyasint,omitempty"`
	Removed []uint64 `cbor:"7,keyasint,omitempty"` // released or withdrawn
	Room    int      `cbor:"8,keyasint,omitempty"` // for more grants; if negative, not even for an owed one
	Leave   bool     `cbor:"9,keyasint,omitempty"` // it has no tickets, and stops reporting
}

// An Answer follows a Report. Unless that was accepted, the client must reset.
type Answer struct {
	Epoch    int64    `cbor:"1,keyasint"`
	Accepted bool     `cbor:"2,keyasint,omitempty"`
	Granted  []uint64 `cbor:"3,keyasint,omitempty"`
	Missing  int      `cbor:"4,keyasint,omitempty"` // clients whose permits are not known yet
	Usage    *Usage   `cbor:"5,keyasint,omitempty"`
	Policy   *Policy  `cbor:"6,keyasint,omitempty"` // after a reset or a change
}

// A Usage describes a limit to operators.
type Usage struct {
	Numbers string `cbor:"1,keyasint,omitempty"` // such as "PerKey(1) Total(5)"
	Held    int    `cbor:"2,keyasint,omitempty"`
	Waiting int    `cbor:"3,keyasint,omitempty"`
}
