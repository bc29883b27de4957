// Package hosting joins an entity type to a node. It builds the host of package dispatch and the
// client of package send, and connects both to the node's services.
//
// [Join] takes these steps, and a Sandbox takes steps 2, 4 and 5:
//
//  1. The declaration is compared with those of earlier builds, and refused if it would misread
//     their data.
//  2. [Open] checks the declaration, and builds the host.
//  3. The type joins sharding. Other nodes can start entities from now on, but those wait in their
//     start.
//  4. [Host.Publish] opens the inbox, builds the client, and makes that known to the node.
//  5. [Host.Release] lets the entities start. It also follows a failure, so that none waits for
//     ever.
//
// The package has no lock. One goroutine takes all these steps.
package hosting
