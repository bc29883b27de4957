package troupe

import "github.com/troupe-go/troupe/internal/cluster/gossip"

// An Event is a membership change seen by one node. [Node.Events] and [Node.Follow] deliver them in
// order. More event types may be added.
type Event = gossip.Event

// Events about members and their data centers. Those of one change of the
// membership come in this order.
type (
	// MemberRemoved reports that a member is gone for good, and what it was last: Down or Exiting,
	// or another status when a new incarnation has replaced it.
	MemberRemoved = gossip.MemberRemoved
	// MemberChanged reports that a member is new or has a new status.
	MemberChanged = gossip.MemberChanged
	// UnreachableMember reports that a node in this data center cannot reach a member.
	UnreachableMember = gossip.UnreachableMember
	// ReachableMember reports that a member is reachable again.
	ReachableMember = gossip.ReachableMember
	// UnreachableDataCenter is never delivered, because members monitor only their own data center.
	// To detect the loss of a whole data center, monitor it from outside the cluster.
	UnreachableDataCenter = gossip.UnreachableDataCenter
	// ReachableDataCenter is never delivered either.
	ReachableDataCenter = gossip.ReachableDataCenter
	// LeaderChanged names the leader of this data center; zero when there is none.
	LeaderChanged = gossip.LeaderChanged
	// RoleLeaderChanged names the leader among the members with a role.
	RoleLeaderChanged = gossip.RoleLeaderChanged
	// SeenChanged reports that others have, or have not yet, seen this version.
	SeenChanged = gossip.SeenChanged
	// ReachabilityChanged carries the new reachability table.
	ReachabilityChanged = gossip.ReachabilityChanged
)

// Events about what this node noticed; most are in its log, too.
type (
	// Stalled reports that this node did not run for a while.
	Stalled = gossip.Stalled
	// CrashVoted reports that a member votes that another has crashed, or takes it back.
	CrashVoted = gossip.CrashVoted
	// CrashConfirmed reports that this node downs a member, as a majority votes that it has
	// crashed.
	CrashConfirmed = gossip.CrashConfirmed
	// ListenerLost reports that this node cannot reach its own listener and downs itself.
	ListenerLost = gossip.ListenerLost
	// AnotherCluster reports that a node of another cluster of this name was heard; see
	// [Node.OtherClusters].
	AnotherCluster = gossip.OtherCluster
	// JoinerRefused reports that a node was refused, because of its settings or its release.
	JoinerRefused = gossip.JoinerRefused
	// Ignored reports a discarded message that suggests a misconfiguration.
	Ignored = gossip.Ignored
)
