// Package admission lets a node join only members that use the same live database. It sits between
// the links and the membership, and holds back the messages of a join until it has proof. See "A
// joiner proves its database" in docs/design/start-and-stop.md. It also turns away the nodes of
// releases that cannot share a cluster with this one.
//
// # Limits of the proof
//
//   - The proof of a joiner's database guards against mistakes, and not against attackers. The row
//     that a joining node writes is kept for about 10 minutes. On SQL stores, the next join after
//     that time removes it.
//   - A member without a store can prove nothing. Its offer counts only if no node that is
//     registered in the joiner's database accepts a connection.
package admission
