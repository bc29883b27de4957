package work

import (
	"context"
	"log/slog"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/inbox"
)

// This file ends a node's runs, and has their successors wait for what they have left in the inbox.

// Stopping reports whether the node is leaving or has ended.
func (r *Runner) Stopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopping
}

func (r *Runner) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopping = true
}

// leave lets the runs finish for a while, and then interrupts them. It never fails the leave,
// because another node resumes what is left.
func (r *Runner) leave(ctx context.Context) error {
	r.stop()
	r.Permits.dropIf(func(string) bool { return true })
	ended := wake.Go(r.runs.Wait)
	wait := func(limit time.Duration) (done bool) {
		if deadline, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(deadline)/2)
		}
		return !wake.Pause(ended, limit)
	}
	if r.othersStay() {
		wait(leaveGrace) // without another node, no entity is left to take a result
	}
	r.interrupt(ErrStopping)
	calls, posts := leaveReport, leavePost
	if !r.othersStay() {
		calls, posts = postedPoll, leaveReport
	}
	if !wait(calls) {
		r.endCalls()
		wait(posts)
		limited, cancel := context.WithTimeout(ctx, leaveReport)
		defer cancel()
		if err := r.departures.add(limited, r.cluster.ID().UID); err != nil {
			r.config.Node.Log().Warn("interrupted work will count as lost in a crash", slog.String("type", r.config.Type), slog.Any("error", err))
		}
	}
	r.abandon()
	return nil
}

func (r *Runner) othersStay() bool {
	view := r.cluster.View()
	return slices.ContainsFunc(view.Members, func(m troupe.Member) bool { return m.ID != view.Self && m.Status == troupe.Up })
}

// AwaitsPosted reports whether the run with a claim may have posted a result that its entity has yet to get; see
// [Run.MustPost]. The entity is then added again later.
func (r *Runner) AwaitsPosted(ctx context.Context, id string, c Claim) bool {
	if r.Alive(c) {
		return false
	}
	waiting, _, _ := inbox.Of(r.config.Node).Immediate(ctx, r.config.Type, id) // after an error, the work is repeated
	if len(waiting) == 0 || waiting[0].Sent > r.started || waiting[0].Attempts > 0 {
		return false
	}
	time.AfterFunc(postedPoll, func() { r.Add(id) })
	return true
}
