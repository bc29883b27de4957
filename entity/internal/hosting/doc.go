// Package hosting joins an entity type to a node. It is the only part that looks up the node's
// services, and it passes them to the host of package dispatch and to the client of package send.
//
// [Join] takes these steps, and a Sandbox takes the second and the fourth:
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
