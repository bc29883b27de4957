package envelope

import (
	"encoding/binary"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A RouteCheck is the frame with which two nodes confirm the routes of all their types.
type RouteCheck struct {
	IsAnswer bool
	Version  uint64  // rises whenever the sender stops hosting a shard
	Seen     uint64  // the highest Version that the sender has had from the receiver
	Routes   []Route // those that the receiver should confirm or, in an answer, those that the sender confirms
}

// A Route names the ownership of a shard at one epoch.
type Route struct {
	Type  string
	Shard int
	Epoch protocol.Epoch
}

// Append encodes c. It omits a type that the preceding route has too.
func (c RouteCheck) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(fields.AppendBool(dst, c.IsAnswer), c.Version), c.Seen)
	for i, r := range c.Routes {
		if i > 0 && r.Type == c.Routes[i-1].Type {
			r.Type = ""
		}
		dst = binary.AppendVarint(fields.AppendBytes(dst, r.Type), int64(r.Shard))
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, r.Epoch.Term), r.Epoch.N)
	}
	return dst
}

// ParseRouteCheck decodes what Append has written.
func ParseRouteCheck(frame []byte) (RouteCheck, error) {
	in := fields.Reader{Data: frame}
	c := RouteCheck{IsAnswer: in.Bool(), Version: in.Uint(), Seen: in.Uint()}
	for typ := ""; in.Err == nil && len(in.Data) > 0; {
		if name := in.Bytes(); len(name) > 0 {
			typ = string(name)
		}
		c.Routes = append(c.Routes, Route{typ, int(in.Int()), protocol.Epoch{Term: in.Uint(), N: in.Uint()}})
	}
	return c, in.End()
}
