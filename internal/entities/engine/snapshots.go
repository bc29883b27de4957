package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// This file has the snapshots that get a write of their own: those after a long replay, and those above driver.MaxValue,
// which a store may refuse. The events suffice without them, so such a write gets one attempt, and fails no command.

// maxSnapshot is the limit that driver.Write documents.
const maxSnapshot = 8 * driver.MaxValue

// snapshotOf returns a write with an event-sourced state and the pruning that it allows. It omits unset fields, because a
// version that lacks one would not trust the snapshot.
func snapshotOf(m *model, im *image, limit int) (w driver.Write, err error) {
	defer errtree.Catch(&err)
	data, err := m.encodeState(im.state)
	data = m.state.Fields().Compact(data)
	if err := cmp.Or(err, checkSize("state", len(data), limit)); err != nil {
		return w, err
	}
	if keep := int64(m.KeepEvents); keep > 0 {
		if _, err := m.state.Decode(data, nil); err != nil {
			return w, err
		}
		w.Prune = max(0, im.seq-keep)
	}
	w.After, w.Snapshot = im.seq, &driver.Snapshot{Record: newRecord(im.seq, m.StateName, data), Origin: im.origin}
	return w, nil
}

// isSnapshotDue reports whether an event-sourced state has had enough events since its last snapshot.
func isSnapshotDue(m *model, im *image) bool {
	return m.Apply != nil && m.SnapshotEvery > 0 && im.seq-im.snapshot >= int64(m.SnapshotEvery)
}

// addDueSnapshot gives a successful command the snapshot that is due.
func addDueSnapshot(tx *Tx, s *stream) {
	tx.image.snapshot = tx.image.seq // also after a failure, or each further command would encode the state
	if checkErasure(tx) != nil {     // the version that knows those fields would trust the snapshot
		return
	}
	w, err := snapshotOf(tx.model, tx.image, maxSnapshot)
	switch {
	case err != nil:
		s.unsaved.note(s, err)
	case len(w.Snapshot.Data) <= driver.MaxValue:
		tx.addSnapshot(w)
	case tx.branch == nil && tx.transaction == nil: // the gate does not order the writes of transactions; the next load makes up for it
		saveAfterCommit(tx, w)
	}
}

// saveAfterCommit writes a large snapshot as an effect of its command. The gate's round is still in flight then, so the
// entity has no other write. An entity holds one such snapshot at a time.
func saveAfterCommit(tx *Tx, w driver.Write) {
	e, g := tx.entity, &tx.entity.gate
	pending := &weightOf(e).holdsSnapshot
	if pending.Load() {
		return
	}
	tx.OnSuccess(func() {
		pending.Store(true)
		resize(e, len(w.Snapshot.Data))
	})
	tx.AfterCommit(func(context.Context) {
		defer pending.Store(false)
		committed := &g.flying.write
		if superseded := committed.Snapshot != nil && committed.Snapshot.Seq >= w.Snapshot.Seq; !superseded {
			w.After = max(w.After, committed.Head())
			saveAlone(&g.stream, w)
		}
	})
}

// saveAfterReplay spares an entity that is only read the same long replay at its next start. It deletes no event.
func saveAfterReplay(e *Entity, r *recovery) {
	s := &e.gate.stream
	if !isSnapshotDue(s.model, &e.image) || !mayReplaceSnapshot(r) {
		return
	}
	r.permit.Release()
	w, err := snapshotOf(s.model, &e.image, maxSnapshot)
	if err != nil {
		s.unsaved.note(s, err)
		return
	}
	if w.Prune == 0 { // otherwise the next command takes its own snapshot, and prunes
		e.image.snapshot = e.image.seq
	}
	w.Prune = 0
	saveInBackground(s, w)
}

// saveInBackground waits only briefly for a snapshot, so that the entity answers reads even while commits hang. Its next
// write and its next incarnation wait for the outcome.
func saveInBackground(s *stream, w driver.Write) {
	ended, detached, unpin := make(chan struct{}), *s, s.commits.pin(s.entity)
	s.hasOrphan = true
	go func() {
		defer close(ended)
		defer unpin()
		saveAlone(&detached, w)
	}()
	select {
	case <-ended:
	case <-time.After(stopPoll):
	}
}

// mayReplaceSnapshot reports whether a load may store its state. A mere read must take nothing from another version of the
// code: neither fields that only that version knows, nor an upcast snapshot, whose events may be gone.
func mayReplaceSnapshot(r *recovery) bool {
	if !r.model.areRemoved(r.skipped) {
		return false
	}
	if r.rejected == nil {
		return r.snapshotName == "" || r.snapshotName == tombstone || r.snapshotName == r.model.StateName
	}
	n, inCluster := r.from.node.(interface{ View() *member.View })
	return !errors.Is(r.rejected, wire.ErrUnknownFields) && (!inCluster || runsLatestDeployment(n.View()))
}

// runsLatestDeployment reports whether a node has the AppVersion of the youngest member with its roles. That is the version
// which an upgrade or a rollback leaves, so two versions do not take turns at replacing a snapshot.
func runsLatestDeployment(v *member.View) bool {
	self, _ := v.SelfMember()
	peers := member.Select(v.Members, func(m member.Member) bool { return slices.Equal(m.Roles, self.Roles) })
	return len(peers) == 0 || slices.MaxFunc(peers, member.Member.CompareAge).AppVersion == self.AppVersion
}

// saveAlone commits a snapshot. It changes no sequence number, so the state in memory stays valid whatever the outcome.
func saveAlone(s *stream, w driver.Write) {
	err := s.commit(s.actor, &commit{write: w, bytes: len(w.Snapshot.Data), large: true, optional: true})
	s.hasOrphan = s.hasOrphan || errors.Is(err, errOrphaned)
	s.unsaved.note(s, err)
}

const (
	waitSnapshot    member.WaitKind = "snapshot"
	maxUnsaved                      = 5 // entities in /why; the log has all
	unsavedShownFor                 = time.Hour
)

// unsavedStates reports in /why the latest entities of a type whose states are too large for a snapshot.
type unsavedStates struct {
	mu     sync.Mutex
	latest []member.Wait
}

// note takes the outcome of an entity's snapshot.
func (u *unsavedStates) note(s *stream, err error) {
	if err != nil {
		s.log.Warn("snapshot skipped", slog.String("entity", s.entity), slog.Any("error", err))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.latest = slices.DeleteFunc(u.latest, func(w member.Wait) bool { return w.About.ID == s.entity })
	if errors.Is(err, ErrTooLarge) || IsInvalidWrite(err) {
		u.latest = append(u.latest[max(len(u.latest)+1-maxUnsaved, 0):], member.Wait{
			What: waitSnapshot, About: member.About{Type: s.ring.Type, ID: s.entity}, Since: time.Now(), Act: "make its state smaller, or split the entity",
			Why: fmt.Sprintf("%s/%s gets no snapshot, so its loads take ever longer: %s", s.ring.Type, printable.ID(s.entity), printable.Text(err.Error())),
		})
	}
}

func (u *unsavedStates) waits() []member.Wait {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(u.latest), func(w member.Wait) bool { return time.Since(w.Since) > unsavedShownFor })
}
