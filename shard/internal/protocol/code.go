package protocol

import (
	"encoding/binary"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
)

// A kind is the first byte of a message on the wire. Numbers are never reused.
type kind byte

func (Claim) kind() kind               { return 1 }
func (Registered) kind() kind          { return 2 }
func (Mismatch) kind() kind            { return 3 }
func (ShardHomes) kind() kind          { return 4 }
func (HostShards) kind() kind          { return 5 }
func (BeginHandOff) kind() kind        { return 6 }
func (HandOff) kind() kind             { return 7 }
func (StopShards) kind() kind          { return 8 }
func (Report) kind() kind              { return 9 }
func (Refused) kind() kind             { return 10 }
func (GetShardHomes) kind() kind       { return 11 }
func (ShardsStarted) kind() kind       { return 12 }
func (BeginHandOffAck) kind() kind     { return 13 }
func (ShardsStopped) kind() kind       { return 14 }
func (GracefulShutdown) kind() kind    { return 15 }
func (StaleRoute) kind() kind          { return 16 }
func (GetHighestTerm) kind() kind      { return 17 }
func (HighestTerm) kind() kind         { return 18 }
func (KeepPins) kind() kind            { return 19 }
func (Resumed) kind() kind             { return 20 }
func (PinsKept) kind() kind            { return 21 }
func (Loads) kind() kind               { return 22 }
func (TableChanged) kind() kind        { return 23 }
func (LocateShards) kind() kind        { return 24 }
func (ShardsHosted) kind() kind        { return 25 }
func (ShardsElsewhere) kind() kind     { return 26 }
func (BeginPeerHandOff) kind() kind    { return 27 }
func (BeginPeerHandOffAck) kind() kind { return 28 }
func (ShardsOffered) kind() kind       { return 29 }
func (Declaration) kind() kind         { return 30 }
func (Acceptance) kind() kind          { return 31 }

// An Error is a fixed reason, to be compared with errors.Is.
type Error string

// Error gives the text.
func (e Error) Error() string { return string(e) }

// ErrMalformed: the bytes are no message of this version. They are dropped; the
// sender repeats what it needs an answer to.
const ErrMalformed = Error("shard protocol: not a control message of this version")

// Append adds the wire form of m to dst.
func Append(dst []byte, m Message) []byte {
	k := m.kind()
	c := coder{Reader: fields.Reader{Data: append(dst, byte(k))}, writing: true}
	forms[k].write(&c, m)
	return c.Data
}

// Decode reads one message that fills all of data, and keeps no part of it.
func Decode(data []byte) (Message, error) {
	if len(data) == 0 || int(data[0]) >= len(forms) || forms[data[0]].read == nil {
		return nil, fmt.Errorf("%w: unknown kind in %.8x", ErrMalformed, data)
	}
	c := coder{Reader: fields.Reader{Data: data[1:], Shortest: true}}
	m := forms[data[0]].read(&c)
	switch {
	case c.Err != nil:
		return nil, fmt.Errorf("%w: %T cut short or out of range", ErrMalformed, m)
	case len(c.Data) > 0:
		return nil, fmt.Errorf("%w: %d bytes behind %T", ErrMalformed, len(c.Data), m)
	}
	return m, nil
}

// A form writes and reads one kind.
type form struct {
	write func(*coder, Message)
	read  func(*coder) Message
}

// forms is indexed by kind, and is never changed.
var forms = [...]form{
	{}, // no message has kind 0
	formOf[Claim](),
	formOf[Registered](),
	formOf[Mismatch](),
	formOf[ShardHomes](),
	formOf[HostShards](),
	formOf[BeginHandOff](),
	formOf[HandOff](),
	formOf[StopShards](),
	formOf[Report](),
	formOf[Refused](),
	formOf[GetShardHomes](),
	formOf[ShardsStarted](),
	formOf[BeginHandOffAck](),
	formOf[ShardsStopped](),
	formOf[GracefulShutdown](),
	formOf[StaleRoute](),
	formOf[GetHighestTerm](),
	formOf[HighestTerm](),
	formOf[KeepPins](),
	formOf[Resumed](),
	formOf[PinsKept](),
	formOf[Loads](),
	formOf[TableChanged](),
	formOf[LocateShards](),
	formOf[ShardsHosted](),
	formOf[ShardsElsewhere](),
	formOf[BeginPeerHandOff](),
	formOf[BeginPeerHandOffAck](),
	formOf[ShardsOffered](),
	formOf[Declaration](),
	formOf[Acceptance](),
}

func formOf[M Message, P interface {
	*M
	code(*coder)
}]() form {
	return form{
		write: func(c *coder, m Message) { v := m.(M); P(&v).code(c) },
		read:  func(c *coder) Message { var v M; P(&v).code(c); return v },
	}
}

// The layout of each message: said once, for both directions.

func (m *Claim) code(c *coder)            { c.header(&m.Header) }
func (m *Registered) code(c *coder)       { c.header(&m.Header) }
func (m *Mismatch) code(c *coder)         { c.header(&m.Header); c.text(&m.Agree) }
func (m *ShardHomes) code(c *coder)       { c.header(&m.Header); list(c, &m.Homes, (*coder).home) }
func (m *HostShards) code(c *coder)       { c.header(&m.Header); list(c, &m.Shards, (*coder).assignment) }
func (m *BeginHandOff) code(c *coder)     { c.header(&m.Header); list(c, &m.Moves, (*coder).move) }
func (m *StopShards) code(c *coder)       { c.header(&m.Header); list(c, &m.Shards, (*coder).tenure) }
func (m *Refused) code(c *coder)          { c.uint(&m.Highest); c.node(&m.Coordinator) }
func (m *GetShardHomes) code(c *coder)    { list(c, &m.Shards, (*coder).text) }
func (m *ShardsStarted) code(c *coder)    { list(c, &m.Shards, (*coder).tenure) }
func (m *BeginHandOffAck) code(c *coder)  { list(c, &m.Acks, (*coder).ack) }
func (m *ShardsStopped) code(c *coder)    { list(c, &m.Shards, (*coder).tenure) }
func (m *GracefulShutdown) code(c *coder) {}
func (m *GetHighestTerm) code(c *coder)   {}
func (m *HighestTerm) code(c *coder)      { c.uint(&m.Term) }
func (m *KeepPins) code(c *coder)         { c.header(&m.Header); list(c, &m.Pins, (*coder).pin) }
func (m *Resumed) code(c *coder)          {}
func (m *PinsKept) code(c *coder)         { list(c, &m.Kept, (*coder).tenure) }
func (m *Loads) code(c *coder)            { list(c, &m.Loads, (*coder).load) }
func (m *StaleRoute) code(c *coder)       { c.text(&m.Shard); c.epoch(&m.Epoch) }

func (m *HandOff) code(c *coder) {
	c.header(&m.Header)
	list(c, &m.From, (*coder).node)
	list(c, &m.Moves, (*coder).attempt)
}

func (m *Report) code(c *coder) {
	c.uint(&m.Term)
	c.node(&m.Coordinator)
	c.text(&m.Agree)
	c.flag(&m.Proxy)
	c.flag(&m.Leaving)
	c.flag(&m.Joining)
	list(c, &m.Hosted, (*coder).hosted)
	list(c, &m.Released, (*coder).tenure)
	list(c, &m.Pins, (*coder).pin)
}

func (c *coder) header(h *Header)         { c.uint(&h.Term); c.uint(&h.Seq) }
func (c *coder) epoch(e *Epoch)           { c.uint(&e.Term); c.uint(&e.N) }
func (c *coder) tenure(t *Tenure)         { c.text(&t.Shard); c.epoch(&t.Epoch) }
func (c *coder) home(h *Home)             { c.tenure(&h.Tenure); c.node(&h.Node) }
func (c *coder) assignment(a *Assignment) { c.tenure(&a.Tenure); c.node(&a.Previous) }
func (c *coder) move(m *Move)             { c.tenure(&m.Tenure); c.node(&m.Host); c.epoch(&m.Next) }
func (c *coder) attempt(l *Attempt)       { c.tenure(&l.Tenure); c.epoch(&l.Next) }
func (c *coder) ack(a *Ack)               { c.text(&a.Shard); c.epoch(&a.Next); c.flag(&a.Marked) }
func (c *coder) hosted(h *Hosted)         { c.tenure(&h.Tenure); c.flag(&h.Draining) }
func (c *coder) pin(w *Pin)               { c.text(&w.Shard); c.address(&w.To); c.epoch(&w.At) }
func (c *coder) load(l *Load) {
	c.text(&l.Shard)
	c.uint(&l.Messages)
	c.uint(&l.Bytes)
	c.uint(&l.Seconds)
}

func (c *coder) node(id *member.ID) {
	uid := uint64(id.UID)
	c.address(&id.Address)
	c.uint(&uid)
	id.UID = int64(uid)
}

func (c *coder) address(a *member.Address) {
	port := uint64(a.Port)
	c.text(&a.Host)
	c.uint(&port)
	c.Require(c.writing || port < 1<<16, "port out of range")
	a.Port = int(port)
}

// A coder walks over a message, and either appends it to Data or fills it in from there.
type coder struct {
	fields.Reader
	writing bool
}

func (c *coder) uint(v *uint64) {
	if c.writing {
		c.Data = binary.AppendUvarint(c.Data, *v)
		return
	}
	*v = c.Uint()
}

func (c *coder) flag(v *bool) {
	var n uint64
	if *v {
		n = 1
	}
	c.uint(&n)
	c.Require(n <= 1, "invalid boolean")
	*v = n == 1
}

func (c *coder) text(v *string) {
	if c.writing {
		c.Data = fields.AppendBytes(c.Data, *v)
		return
	}
	*v = string(c.Bytes())
}

func list[E any](c *coder, v *[]E, each func(*coder, *E)) {
	if c.writing {
		c.Data = binary.AppendUvarint(c.Data, uint64(len(*v)))
		for i := range *v {
			each(c, &(*v)[i])
		}
		return
	}
	n := c.Count(1)
	if n == 0 {
		return
	}
	*v = make([]E, 0, min(n, maxList)) // grows with what really comes
	for range n {
		var e E
		each(c, &e)
		if c.Err != nil {
			return
		}
		*v = append(*v, e)
	}
}
