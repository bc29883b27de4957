// Package bootstrap finds a cluster to join, or starts one, through seeds, contacts or the store.
//
// # Rare cases
//
//   - Letting only the first seed bootstrap is safe, but that seed must always be the same machine.
//   - If two clusters that were formed from contacts meet before either has started, the incomplete
//     one gives way, or else the one with the higher ID. Its nodes stop, and join the other when
//     they are restarted. RequiredContacts must be right, because a small cluster looks the same as
//     part of a large one. If contacts come from DNS, a node with both an A and an AAAA record
//     counts once towards a majority.
//   - If the store loses its data, a new cluster can overlap the old one until its members next
//     refresh, within 3 s.
//   - If a clock was set back before a restart, a delayed join request of the old incarnation may
//     get the new one downed.
//   - Members that answer challenges acquire troupe.watched/NAME/ID once. If no member has, the
//     cluster runs a version that ignores challenges, and the challenge lasts 3 s longer to include
//     a regular refresh.
package bootstrap
