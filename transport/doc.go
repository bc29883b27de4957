// Package transport (low-level) carries frames between the nodes of a cluster.
//
// Applications use [TLS] and [Secret] to secure links, and [Memory] in tests. A node opens
// its [Endpoint] itself, so [Config] and the methods of [Transport] are for Troupe's own packages. [TCP],
// [Relay] and Memory share the link, handshake and framing code.
//
// # Guarantees
//
// A frame is delivered at most once, and only to the incarnation it was sent to. Frames in one lane
// arrive in the order accepted. Lanes do not block each other, so the Control lane never waits
// behind user messages. A frame over 64 KiB is sent in parts and delays only its own stream
// of the lane; other streams may overtake it.
//
// Send returns an error if it did not accept a frame. Frames dropped later are counted in [Stats].
// Frames in flight on a broken link may be lost, which the handler's LinkDown reports.
//
// # Links
//
// A link is one direction: the dialing node writes, so simultaneous dials do not conflict. Each
// lane has its own connection, dialed on first use. If one breaks, all connections of the link are
// closed, LinkDown is reported once, and the link reconnects under a new number. The reverse
// direction carries only the handshake's answer and a closing reason. The section "A connection for
// each lane and direction" in docs/design/links.md has the alternatives.
//
// # Security
//
// [Config].TLS uses certificates, and [Config].Secret a shared secret proved inside a TLS session;
// see "Link security" in docs/design/links.md. Both give TLS 1.3. Pending handshakes are limited in
// number and time. Refusals are counted and logged with throttling.
//
// # Frames
//
// A frame is a four-byte length and a payload, without a checksum of its own. The receiver checks
// the length against its limit, and allocates as bytes arrive.
//
// # Concurrency
//
// Endpoint is safe for concurrent use. Send copies the payload into a queue that is bounded in
// bytes, and one goroutine at a time writes to a connection, in batches. The handler's Receive is called
// sequentially per lane and peer; a slow call blocks only that lane. LinkUp and LinkDown of one
// peer are in order.
//
// On a data lane over TCP, the reader may also run the node's actors and write their replies. A slow
// call of Receive can then delay those actors too, until a timer hands them to the workers.
package transport
