package entity

import (
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// adaptToHTTP applies a gateway's rules to one of its calls: a key is the same with and without quotes,
// and a stored call that is refused is no dead letter. stored may be nil.
func adaptToHTTP(cmd *engine.Command, stored *inbox.Delivery) {
	cmd.Alias = extension.Unquote(cmd.Key)
	if stored != nil {
		stored.IsRefusal = isRefusal
	}
}

// isRefusal reports whether an error is the request's fault. An undeclared error may be an outage, and one of
// the program may be mended, so those calls are kept.
func isRefusal(err error, final bool) bool {
	if !final && (timedOut(err) || !hasSentinel(err)) {
		return false
	}
	return !unresolved(err) && !isFault(err)
}

// isFault reports whether an error shows a bug of the application, and no mistake of its caller.
func isFault(err error) bool {
	return errtree.IsAny(err,
		ErrCycle, ErrKeyRequired, ErrNotJoined, ErrNotProvided, ErrNotDurable, ErrViewChanged, ErrViewPanicked,
		persist.ErrUnjournaled, persist.ErrUnreadable, shard.ErrDisagree, shard.ErrShardNumber, wire.ErrUnencodable, wire.ErrUndecodable,
	)
}
