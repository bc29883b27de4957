// Package custody keeps the messages of a node that has left, until their owners have handled them.
//
// A leaving node copies its unsettled messages to up to three members, the custodians. One such set
// of copies is a custody. The custodians form a line. Only the first acts, and the others stand by.
//
//	leaving node                    custodian
//	    -- Offer ---------------------->
//	    <------------- Status: willing --
//	    -- Entrusted, for each message ->
//	    -- Seal, with the line --------->
//	    <------------- Status: holding --
//
// Each custodian sends a Claim to each owner that has open messages, and repeats it. The owner answers
// with a report, and the custodian drops what has been handled. Once a shard has no open message left,
// the acting custodian adopts the rest, and sends them as its own under their original identity. When
// those are settled, it tells the line that the custody is done, and the others drop their copies.
//
// A custodian that stands by sends an Inquiry to those ahead of it. It takes over when each of them
// has refused the custody or is gone. One that is gone may have sent the messages, so they are
// then all marked as repeats.
//
// # The states of a custody on one node
//
//	receiving -> standby   the Seal has arrived
//	receiving -> refused   there is no room, or the next in the line has asked and the Seal is overdue
//	standby -> acting      nobody is ahead any more
//	receiving -> done      the news of its end has overtaken the transfer
//	standby -> done        one that is ahead has finished
//	acting -> done         all is settled, or this node has left and has passed the rest on
//
// # Locks
//
// The [Custodian] has one mutex. It calls its [Routes] under that mutex, and they take the lock of a
// shard, so no method of the Custodian may be called under a shard's lock.
package custody
