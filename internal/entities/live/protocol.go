// Package live connects clients on any node to an entity, for its pushes and its presence list.
//
// The entity's node has a table of its connections in [Tables]. Each node with a connection has a subscription in its
// [Hub], which keeps one [Request] open at the entity. Package entity carries those, and package gateway serves
// the connections as sockets. Nothing here is stored.
package live

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Limits.
const (
	MaxPush        = 64 << 10 // encoded bytes
	MaxConnections = 10_000   // of one entity

	maxQueued  = 1 << 20          // bytes of pushes that wait for one node or one connection
	maxOnNode  = 64 << 20         // for all connections of a node
	maxOnHost  = 256 << 20        // in all tables of a type on one node
	entryBytes = 32               // what a push or a connection counts for besides its content
	nameBytes  = 16               // an encoded caller begins with so many, a hash of its name
	dropAfter  = 75 * time.Second // without a request, until a table drops a node
	probeGap   = 5 * time.Second  // between the two probes before that; longer than a node's pause after a failure
	overdue    = 5 * time.Second  // until a failure is in /why
)

// A Request reports a node's changes of connections, and asks for the pushes from a cursor on. Without
// changes, it waits until there is news. It can be repeated.
type Request struct {
	Node    member.ID `cbor:"1,keyasint"`
	Number  uint64    `cbor:"2,keyasint"`           // rises with each request of the node
	Session uint64    `cbor:"3,keyasint"`           // changes when the node reports all its connections again
	Token   uint64    `cbor:"4,keyasint,omitempty"` // of the session's first answer, or 0 before that
	Known   Progress  `cbor:"5,keyasint"`

	Added   []Connection `cbor:"6,keyasint,omitempty"` // by rising ID
	Removed []uint64     `cbor:"7,keyasint,omitempty"`
	Last    bool         `cbor:"8,keyasint,omitempty"` // the node has no connection left
}

func (r *Request) hasChanges() bool { return len(r.Added)+len(r.Removed) > 0 }

// Progress is how far a session has got.
type Progress struct {
	Cursor uint64 `cbor:"1,keyasint,omitempty"` // the number of the next push
	Listed uint64 `cbor:"2,keyasint,omitempty"` // the presence function has had the connections up to this ID
	Ended  uint64 `cbor:"3,keyasint,omitempty"` // a deletion of the entity has ended those up to this one
}

// A Connection is an entry of a table.
type Connection struct {
	ID     uint64 `cbor:"1,keyasint"`
	Caller []byte `cbor:"2,keyasint,omitempty"`
	Since  int64  `cbor:"3,keyasint,omitempty"` // Unix microseconds; its first table sets it, and later ones keep it
	From   uint64 `cbor:"4,keyasint,omitempty"` // the number of its first push
	Stage  Stage  `cbor:"5,keyasint,omitempty"`

	MustExist bool `cbor:"6,keyasint,omitempty"` // a missing entity refuses it

	ClientSession string `cbor:"7,keyasint,omitempty"` // the same in all connections of one client, or empty
	Resumed       bool   `cbor:"8,keyasint,omitempty"` // that client has had an open connection before
}

// A Stage is how far a connection has got in its table.
type Stage uint8

const (
	listed    Stage = iota // the presence function has had it, so its calls run
	unlisted               // it gets pushes, and waits for the presence function
	arriving               // it waits for its first admission
	returning              // it waits for another, because its entity has restarted
	closing                // a method has closed it, and waits for its commit
)

func (s Stage) isPresent() bool { return s == listed || s == unlisted }

// A connection's key identifies it in the cluster. It is its node's prefix, a dash and its ID.
func keyOf(prefix string, id uint64) string { return prefix + "-" + strconv.FormatUint(id, 10) }

func prefixOf(node member.ID) string {
	sum := sha256.Sum256(fmt.Append(nil, node.Address, " ", node.UID))
	return hex.EncodeToString(sum[:8])
}

func (c *Connection) name() string { return string(c.Caller[:min(nameBytes, len(c.Caller))]) }

// An Answer is the reply to a [Request]. The zero Answer means to ask again.
type Answer struct {
	Status   Status       `cbor:"1,keyasint,omitempty"`
	Progress Progress     `cbor:"2,keyasint"` // after Pushes
	Pushes   []Message    `cbor:"3,keyasint,omitempty"`
	Accepted []Connection `cbor:"4,keyasint,omitempty"` // those of Request.Added that the table has, without callers
	Token    uint64       `cbor:"5,keyasint,omitempty"` // tells the session from one that a late request has begun in another table
	Admits   bool         `cbor:"6,keyasint,omitempty"` // an accepted connection gets nothing before the notice of its admission
	Rest     uint64       `cbor:"7,keyasint,omitempty"` // the number of queued messages after Pushes
}

// A Status says what a table has done with a request.
type Status uint8

const (
	askAgain Status = iota
	applied
	unknownSession
)

// A Message is an encoded push or a notice. The zero Message is a reset.
type Message struct {
	Name string   `cbor:"1,keyasint,omitempty"`
	Data []byte   `cbor:"2,keyasint,omitempty"`
	To   [][]byte `cbor:"3,keyasint,omitempty"` // distinct hashes of callers' names; none for all connections

	Notice Notice `cbor:"4,keyasint,omitempty"`
	About  uint64 `cbor:"5,keyasint,omitempty"` // the ID of the notice's connection
}

// A Notice changes connections at its place among the pushes. It is never dropped, and may be repeated.
type Notice uint8

const (
	admitOne   Notice = iota + 1
	closeOne          // Data is the encoded reason, or empty after a deletion
	refuseOne         // likewise, but a new connection gets none of its pushes
	suspendAll        // until each is admitted again
)

func isNotice(m Message) bool { return m.Notice != 0 }

func (m *Message) size() int { return entryBytes + len(m.Name) + len(m.Data) + len(m.To)*(nameBytes+1) }
