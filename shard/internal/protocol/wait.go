package protocol

import (
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// What a shard waits for.
const (
	WaitHome     member.WaitKind = "home"      // for a node that hosts it, or for this node to hear of one
	WaitHandOver member.WaitKind = "hand-over" // for a step of its way from one node to the next
	WaitEnd      member.WaitKind = "end"       // for its entities here to end, so that it can move
	WaitHandler  member.WaitKind = "handler"   // for a blocked handler or Start to return
	WaitDecider  member.WaitKind = "decider"   // of a whole type: for somebody who decides where its shards live
	WaitDrain    member.WaitKind = "drain"     // of a whole type: for another node to take the shards of this drained one
)

// Waiting is what a shard waits for; without one, the whole type.
type Waiting struct {
	Shard string
	Wait  member.Wait
}

// NameRole adds the type's role, if it has one, to a wait for any host. A misspelt role is a common cause.
func NameRole(w member.Wait, role string) member.Wait {
	if role != "" {
		w.Why += fmt.Sprintf(" among those with the role %q", role)
		w.Act += fmt.Sprintf(", which needs the role %q", role)
	}
	return w
}
