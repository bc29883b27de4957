package driver

// An InboxChecker is a store that checks [Write.EmptyInbox], and whose [Journal.CommitAll] costs about
// as much as a plain commit. With one, a workflow's consecutive calls to entities share one commit.
type InboxChecker interface {
	// ChecksInboxes is false for a wrapper around a store that is no InboxChecker.
	ChecksInboxes() bool
}
