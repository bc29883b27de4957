package sbr

import "github.com/troupe-go/troupe/internal/cluster/downing"

// The notifications that troupe.Downing carries. The String method of each returns the line that is logged.
type (
	// An Event is a [Noticed], a [CameBack] or a [Decision].
	Event = downing.Event
	// Noticed announces a pending decision about unreachable members. It comes one second after the
	// first observation, and at most every ten seconds for further members.
	//
	//	Unreachable  []troupe.ID
	//	Decider      troupe.ID      the leader of this side; zero when there is none
	//	In           time.Duration  until the decision is due, if nothing changes
	//	Expected     Decision       what it would be as things stand
	Noticed = downing.Noticed
	// CameBack reports that members are reachable again and no decision is pending.
	//
	//	Members  []troupe.ID
	//	After    time.Duration  since the first of them was missed
	CameBack = downing.CameBack
	// A Decision is the result of applying a strategy. With [LeaseMajority] it comes twice: before this side
	// asks the store, and with the answer.
	//
	//	Strategy  string
	//	Down      []troupe.ID    the members to be downed
	//	Reason    string         the part of the rule that has decided, in words
	//	Waited    time.Duration  since the first unreachable member was noticed
	//	DryRun    bool           no member is downed
	Decision = downing.Decision
)

// An Outlook says which side would survive each split of a cluster in two. Its String method returns that as a table.
//
//	Strategy  string
//	Crashes   int     how many members may crash at the same time, whichever they are, so that the others survive
type Outlook = downing.Outlook
