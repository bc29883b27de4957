package protocol

// A PeerMessage is a message between the members of a ring. Each member speaks only for the shards
// that it owns, so every tenure in such a message is the sender's.
//
//sumtype:decl
type PeerMessage interface {
	Message
	toPeer()
}

type (
	// TableChanged makes the recipient read the ring's leases and locks.
	TableChanged struct{}

	// LocateShards asks the owner of shards, or the node to which they are assigned, to confirm that
	// it hosts them. It is repeated until ShardsHosted or ShardsElsewhere arrives.
	LocateShards struct{ Shards []string }

	// ShardsHosted says that the sender hosts shards. It answers LocateShards, and ends a handoff for
	// the nodes that got BeginPeerHandOff. Next identifies the latest handoff that had begun, so that
	// the recipient can ignore a ShardsHosted which a later handoff has overtaken.
	ShardsHosted struct{ Shards []Attempt }

	// ShardsElsewhere says that the sender neither owns the shards nor expects to. The recipient
	// reads the table again.
	ShardsElsewhere struct{ Shards []string }

	// BeginPeerHandOff says that the sender is about to hand off shards. The recipient passes it to
	// its region as BeginHandOff. It is repeated until BeginPeerHandOffAck arrives.
	BeginPeerHandOff struct{ Moves []Attempt }

	// BeginPeerHandOffAck passes on the BeginHandOffAck of the sender's region.
	BeginPeerHandOffAck struct{ Acks []Ack }

	// ShardsOffered says that the sender has released the locks of shards, and that the recipient
	// should acquire them. Previous is the node with the backlog. That is the sender, unless it has
	// released the lock without hosting the shard. It is repeated until ShardsHosted arrives.
	ShardsOffered struct{ Shards []Assignment }
)

func (TableChanged) toPeer()        {}
func (LocateShards) toPeer()        {}
func (ShardsHosted) toPeer()        {}
func (ShardsElsewhere) toPeer()     {}
func (BeginPeerHandOff) toPeer()    {}
func (BeginPeerHandOffAck) toPeer() {}
func (ShardsOffered) toPeer()       {}

// These methods define the wire format.

func (m *TableChanged) code(c *coder)        {}
func (m *LocateShards) code(c *coder)        { list(c, &m.Shards, (*coder).text) }
func (m *ShardsHosted) code(c *coder)        { list(c, &m.Shards, (*coder).attempt) }
func (m *ShardsElsewhere) code(c *coder)     { list(c, &m.Shards, (*coder).text) }
func (m *BeginPeerHandOff) code(c *coder)    { list(c, &m.Moves, (*coder).attempt) }
func (m *BeginPeerHandOffAck) code(c *coder) { list(c, &m.Acks, (*coder).ack) }
func (m *ShardsOffered) code(c *coder)       { list(c, &m.Shards, (*coder).assignment) }

// These methods let an [Outbox] merge consecutive messages.

func (m LocateShards) join(next Message) (Message, bool) {
	return m, extend(&m.Shards, next.(LocateShards).Shards)
}

func (m ShardsHosted) join(next Message) (Message, bool) {
	return m, extend(&m.Shards, next.(ShardsHosted).Shards)
}

func (m ShardsElsewhere) join(next Message) (Message, bool) {
	return m, extend(&m.Shards, next.(ShardsElsewhere).Shards)
}

func (m BeginPeerHandOff) join(next Message) (Message, bool) {
	return m, extend(&m.Moves, next.(BeginPeerHandOff).Moves)
}

func (m BeginPeerHandOffAck) join(next Message) (Message, bool) {
	return m, extend(&m.Acks, next.(BeginPeerHandOffAck).Acks)
}

func (m ShardsOffered) join(next Message) (Message, bool) {
	return m, extend(&m.Shards, next.(ShardsOffered).Shards)
}
