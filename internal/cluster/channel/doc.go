// Package channel carries records between two nodes, in order and exactly once, although the
// connections between them lose frames. Nothing above it handles a lost or repeated frame.
//
// # Terms
//
// A record is a byte string that a component sends. Records belong to streams, which are numbers
// that the sender chooses. Order holds within one stream.
//
// A batch is one frame with several records. Batches are numbered, and the sender keeps each until
// the receiver has acknowledged it. Every frame acknowledges the batches of the other direction.
//
// A [Channel] is the exchange of batches in one lane. A [Link] has the channels to one peer, and a
// [Set] has the links of one port. A [Stream] lets the load choose among a link's channels.
//
// # Recovery
//
// The receiver accepts only the next batch. If it sees a later one, it reports the gap, and the
// sender sends everything again from there. A sender that gets no acknowledgement sends a probe
// behind its batches, which reveals the loss of the last ones.
//
// # Holds
//
// A [Hold] delays the next write for a moment, while more records are about to come.
//
// # Large records
//
// A record that does not fit into a batch travels in parts, one in each write. Later records of
// its stream wait behind it, and those of other streams pass it.
//
// # The life of a link
//
// A link is open from its first use. It closes for good when its peer is removed from the cluster.
// Nothing announces the end of a peer that is no member, so such a link closes after a long silence.
// If that peer returns, it notices that the link's state is gone, and closes its own end. The
// records of a closed link may or may not have arrived, and [Handler.Closed] reports that.
//
// # Where to read
//
// core.go is the protocol, as a state machine without I/O, locks or a clock. It combines the
// parts in log.go, convoy.go and records.go. channel.go runs it.
//
// # Locks
//
// Each Channel, each Hold and the Set have one mutex. No [Handler] is called under any, so callers may
// hold their own locks when they put a record. A Hold's mutex is taken under a Channel's.
package channel
