package steps

import (
	"cmp"
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/appsql"
	"github.com/troupe-go/troupe/internal/entities/work"
)

const (
	reapEvery = time.Second
	// strangerGrace is how long a node that this one has never heard of may be a new member.
	strangerGrace = 10 * time.Second
)

// A step's transaction holds a shared advisory lock that names its cluster and its node. Unlike a session's
// name or process, that also identifies it behind a pooler. The cluster's name is the parameter $1.
const clusterTag = `hashtext($1::text || 'troupe_steps'::regclass::oid)`

func nodeTag(id troupe.ID) int64 { return (id.UID ^ id.UID>>31) & (1<<31 - 1) }

const taggedLocks = `FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND classid = ` + clusterTag + `::oid
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

// A member is a node, and not a Sandbox.
type member interface {
	work.Node
	View() *troupe.View
}

// A reaper ends the transactions of steps whose nodes are no longer members. Every node on PostgreSQL has one.
// A mistake would cost an attempt, and nothing else.
type reaper struct {
	node member
	pool *pool

	checked   *troupe.View
	strangers map[int64]time.Time // the tags that are not those of members, and when each was first seen
}

func (r *reaper) reap(ctx context.Context) error {
	view := r.node.View()
	_, joined := view.SelfMember()
	nothingNew := view == r.checked && len(r.strangers) == 0 && r.pool.blocked() == 0
	if !joined || nothingNew {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appsql.Timeout)
	defer cancel()
	column := func(tag *int64) []any { return []any{tag} }
	tags, err := appsql.Select(ctx, r.pool.DB, column, `SELECT DISTINCT objid::bigint `+taggedLocks, r.node.Name())
	if err != nil {
		return fmt.Errorf("find the transactions of removed nodes: %w", err)
	}
	var removed []int64
	r.checked = r.node.View() // the query may have waited for a connection
	removed, r.strangers = removedTags(r.checked, tags, r.strangers, time.Now())
	for _, tag := range removed {
		_, err := r.pool.Write(ctx, `SELECT pg_terminate_backend(pid) `+taggedLocks+` AND objid::bigint = $2`, r.node.Name(), tag)
		if err != nil {
			return fmt.Errorf("end the transactions of a removed node: %w", err)
		}
		r.node.Log().Warn("ended the open SQL steps of a node that is no longer a member")
	}
	return nil
}

// removedTags returns the tags whose transactions must end, and the next value of reaper.strangers. A view does not
// know all removed nodes: the cluster may have started again without them.
func removedTags(v *troupe.View, tags []int64, before map[int64]time.Time, now time.Time) (removed []int64, strangers map[int64]time.Time) {
	members, departed := map[int64]bool{}, map[int64]bool{}
	for _, m := range v.Members {
		members[nodeTag(m.ID)] = true
	}
	for _, d := range v.Departed {
		departed[nodeTag(d.ID)] = true
	}
	strangers = map[int64]time.Time{}
	for _, tag := range tags {
		if members[tag] {
			continue
		}
		since := cmp.Or(before[tag], now)
		strangers[tag] = since
		if departed[tag] || now.Sub(since) >= strangerGrace {
			removed = append(removed, tag)
		}
	}
	return removed, strangers
}
