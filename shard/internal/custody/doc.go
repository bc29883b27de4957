// Package custody keeps the messages of a node that has left, until their owners have handled them.
//
// A leaving node copies its unsettled messages to up to three members, the custodians. One such set
// of copies is a custody. The custodians form a line. Only the first acts, and the others stand by.
//
//	leaving node                    custodian
//	    -- Offer ---------------------->
//	    <----------- Status: receiving --
//	    -- Entrusted, for each message ->
//	    -- Seal, with the line --------->
//	    <--- Status: acting or standby --
//
// Each custodian sends a Claim to each owner that has open messages, and repeats it. The owner answers
// with a report, and the custodian drops what has been handled. Once a shard has no open message left,
// the acting custodian adopts the rest, and sends them as its own under their original identity. An owner
// can leave before the first Claim arrives, so the leaving node introduces its custodians to the owners
// before the transfer.
//
// A custodian that stands by sends an Inquiry to those ahead of it. The acting one answers with the
// messages that are still unsettled, and the inquirer drops its other copies. A standby takes over when
// each node ahead has withdrawn or is gone. One that is gone may have sent the messages, so they are
// then all marked as repeats.
//
// A [Scout] opens the lanes beforehand, so that an answer takes one round trip. If none comes in time, the
// leaving node forms a longer line from the members that have not refused. Some of them may lack the type, and
// count as gone if they still lack it ten seconds after the transfer's deadline, and after the leave has ended.
//
// # Custodians that leave
//
// An acting custodian makes the rest a part of its own custody, and then announces that the old one is
// replaced. Its successor waits for that news. If the news never comes, the old line may be sending the
// same messages, so the successor marks them as repeats too. If that node has exited gracefully, only the
// confirmations were late. Each successor then ends the old custody itself, before the old line takes over.
//
// A standby extends the line with its own custodians, gives them its copy, and withdraws. Several can do
// so at once, and a node keeps only the first complete copy. Their lines may differ in order, so that two
// standbys could wait for each other. A standby therefore lets an inquirer with a lower ID pass.
//
// # The states of a custody on one node
//
//	receiving -> standby     a Seal has arrived
//	receiving -> withdrawn   there is no room, or a node behind has asked and the Seal is overdue
//	standby -> acting        no node can be sending the messages any more
//	standby -> withdrawn     this node has left, and has passed its copy on
//	acting -> settled        no message is left
//	acting -> replaced       this node is leaving, and has passed the rest on or has none
//	any -> inherited         this node has the rest, and the acting custodian has exited without saying so
//
// The last three states are final. A node that hears of one enters it unless it is in one already, and
// tells its line.
//
// # Locks
//
// The [Custodian] has one mutex. It calls its [Routes] under that mutex, and they take the lock of a
// shard, so no method of the Custodian may be called under a shard's lock.
package custody
