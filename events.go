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
	//
	//	Member    Member  its Status is Removed
	//	Previous  Status
	MemberRemoved = gossip.MemberRemoved
	// MemberChanged reports that a member is new or has a new status.
	//
	//	Member    Member  with the new status
	//	Previous  Status  zero if the member is new to this node
	MemberChanged = gossip.MemberChanged
	// UnreachableMember reports that a node in this data center cannot reach a member.
	//
	//	Member  Member
	UnreachableMember = gossip.UnreachableMember
	// ReachableMember reports that a member is reachable again.
	//
	//	Member  Member
	ReachableMember = gossip.ReachableMember
	// LeaderChanged names the leader of this data center; zero when there is none.
	//
	//	Leader  ID
	LeaderChanged = gossip.LeaderChanged
	// RoleLeaderChanged names the leader among the members with a role.
	//
	//	Role    string
	//	Leader  ID
	RoleLeaderChanged = gossip.RoleLeaderChanged
	// SeenChanged reports that others have, or have not yet, seen this version.
	//
	//	Converged  bool  all reachable members have seen this version
	//	SeenBy     []ID  sorted
	SeenChanged = gossip.SeenChanged
	// ReachabilityChanged carries the new reachability table.
	//
	//	Observations  []Observation  each Observer that cannot reach a Subject
	ReachabilityChanged = gossip.ReachabilityChanged
)

// Events about what this node noticed; most are in its log, too.
type (
	// Stalled reports that this node did not run for a while.
	//
	//	By  time.Duration  how late the node's timers were
	Stalled = gossip.Stalled
	// AnotherCluster reports that a node of another cluster of this name was heard; see
	// [Node.OtherClusters].
	//
	//	From  ID         the node that was heard
	//	ID    ClusterID  its cluster
	AnotherCluster = gossip.OtherCluster
	// JoinerRefused reports that a node was refused, because of its settings or its release.
	//
	//	Joiner  ID
	//	Text    string  names what differs, with both values
	JoinerRefused = gossip.JoinerRefused
	// Ignored reports a discarded message that suggests a misconfiguration.
	//
	//	From    ID      the sender
	//	Reason  Reason  its String method returns the name under which the message is counted
	//	Text    string
	Ignored = gossip.Ignored
)
