package cassandra

import (
	"cmp"
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/coordination"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A commit applies one write to its entity. That takes one transaction, unless the partition needs
// preparing or the write is staged.
type commit struct {
	entities       *entities
	relay          *relay
	settler        *settler
	write          *driver.Write
	writer, digest string
	preparation    preparation // if set, the write is only prepared

	// Each step decides these again.
	feedsOff  bool     // the events stay unpublished
	deferred  bool     // the outbox is left to the publisher
	unrelayed cql.Span // the entity's outbox, if the write adds to it

	done    bool
	applied *mutation   // nil if an earlier call has applied the write
	outbox  []outboxRow // left to relay
	trial   *mutation   // would have applied the prepared write
}

func (c *commit) run(ctx context.Context, p partition) error {
	if c.write.NewAt != 0 || len(c.write.Mail.Recalls) > 0 {
		return cql.Unsupported("writes without a load, or recalls")
	}
	c.digest = fullDigest(c.write)
	e, err := c.firstRead(ctx, p)
	for err == nil && !c.done {
		e, err = c.step(ctx, e)
	}
	c.entities.endReservation(ctx, e)
	if err == nil || driver.Refused(err) {
		c.settleEntries(ctx, p)
	}
	if err != nil {
		return err
	}
	return c.entities.sweep(ctx, &e)
}

// firstRead skips the cache for a transaction, whose entities other nodes write.
func (c *commit) firstRead(ctx context.Context, p partition) (entity, error) {
	if c.write.Transaction != "" {
		return c.entities.read(ctx, p, p.db.Quorum)
	}
	return c.entities.cachedOrRead(ctx, p)
}

// step does the next thing that the write needs, and returns the entity afterwards.
func (c *commit) step(ctx context.Context, e entity) (entity, error) {
	e, err := c.catchUp(ctx, e)
	if err != nil {
		return e, err
	}
	if e.hasOrphans() {
		return c.entities.readWithoutOrphans(ctx, e.partition)
	}
	refusal := c.write.Admit(e.header.Epoch, e.header.head())
	if c.write.Transaction == "" {
		c.done, err = c.repeated(ctx, &e, refusal)
	} else if refusal == nil {
		err = c.checkMarker(ctx)
	}
	staged := e.mail.Staged
	switch {
	case err != nil:
		return e, err
	case c.done:
		c.entities.endReservation(ctx, e)
		return c.completeEarlier(ctx, e.partition)
	case refusal != nil:
		return c.confirm(ctx, e, refusal)
	case staged != staging{} && (staged.Digest != c.digest || staged.Commits != e.header.Commits):
		t := begin(e)
		t.unstage()
		return c.entities.advance(ctx, t)
	case e.header.full():
		return c.archive(ctx, e)
	}
	return c.attempt(ctx, e)
}

// catchUp relays and publishes what must precede the write, and decides how the write's own events are published.
//
// A prepared write always publishes. Any node may apply it, and one that publishes its events marks all earlier
// ones as published too.
func (c *commit) catchUp(ctx context.Context, e entity) (_ entity, err error) {
	if c.preparation.ID != 0 {
		return c.relay.catchUp(ctx, e, c.write.Ownership.Shard.ID)
	}
	c.feedsOff, err = c.relay.modes.isOff(ctx, e.Ring)
	if err != nil {
		return e, err
	}
	c.unrelayed = cql.Span{}
	c.deferred, err = c.relay.publisher.accepts(ctx, c.write)
	switch {
	case err != nil:
		return e, err
	case c.feedsOff:
		return e, c.relay.finish(ctx, &e)
	case c.deferred && c.relay.publisher.mayExtend(&e):
		c.unrelayed = e.mail.Outbox
		return e, nil
	}
	return c.relay.catchUp(ctx, e, c.write.Ownership.Shard.ID)
}

// repeated reports whether the write was its writer's last. One with only mail is admitted again.
func (c *commit) repeated(ctx context.Context, e *entity, refusal error) (bool, error) {
	w := c.write
	switch onlyMail := w.Head() == w.After && !w.Mail.Empty(); {
	case refusal == nil && !onlyMail, e.header.Writer == "":
		return false, nil
	case e.header.Writer == c.writer:
		return e.header.Digest == c.digest, nil
	case c.cancelsAgain(e):
		return false, nil
	}
	receipt, _, err := cql.First(ctx, e.Rows(`part = 'receipt' AND key = ?`, c.writer))
	return receipt.Name == c.digest, err
}

// cancelsAgain reports whether the write must be applied even if it equals its writer's last one, because a
// transaction may have set its reminders since.
func (c *commit) cancelsAgain(e *entity) bool {
	w := c.write
	return onlyCancels(&w.Mail) && e.header.Writer != c.writer && w.Admit(e.header.Epoch, e.header.head()) == nil
}

// completeEarlier brings an earlier call's transaction to a quorum, removes the hints of the messages that it
// has handled, and relays its outbox.
func (c *commit) completeEarlier(ctx context.Context, p partition) (entity, error) {
	e, err := c.entities.read(ctx, p, p.db.Serial)
	if err != nil {
		return e, err
	}
	c.entities.remember(e)
	c.done = !c.cancelsAgain(&e)
	c.removeHandled(ctx, p)
	return e, c.relay.finish(ctx, &e)
}

// removeHandled settles the hints that this process's last attempt would have made false. Some may be true, because
// that attempt can have read the reminders that an earlier one has stored. A scan finds what this misses.
func (c *commit) removeHandled(ctx context.Context, p partition) {
	id := commitID{p, c.digest}
	if keys := c.entities.uncertain.Get(id); len(keys) > 0 {
		c.entities.uncertain.Put(id, nil)
		doubtful := make([]hint.Hint, len(keys))
		for i, key := range keys {
			doubtful[i] = hint.Hint{Key: key, Value: hint.Value{Type: p.Ring.Type}}
		}
		c.settler.trySettle(ctx, doubtful)
	}
}

// confirm claims the entity for its shard's owner, and returns the refusal if e is still current.
func (c *commit) confirm(ctx context.Context, e entity, refusal error) (entity, error) {
	var shard coordination.ShardHeader
	if _, err := coordination.ShardPartition(e.db.DB, c.write.Ownership.Shard).Read(ctx, &shard); err != nil {
		return e, err
	}
	now, err := c.entities.read(ctx, e.partition, e.db.Serial)
	switch {
	case err != nil:
		return e, err
	case shard.Fence.Epoch.Compare(now.header.Epoch) > 0:
		now.contention = e.contention
		t := begin(now)
		t.owner, t.header.Epoch = true, shard.Fence.Epoch
		return c.entities.advance(ctx, t)
	case now.version == e.version && now.mailText == e.mailText:
		return e, refusal
	}
	return c.entities.noteConflict(ctx, e, now)
}

// archive moves rows out of a full partition. After a staged write it moves a page at a time.
func (c *commit) archive(ctx context.Context, e entity) (_ entity, err error) {
	t, s := begin(e), c.entities.stream(e.partition)
	h := &t.header
	t.owner = true
	t.trimTraces(ctx)
	if oversized := h.Bytes > 2*archiveBytes || h.Rows > 2*stageRows; oversized && h.Last > max(h.Archived, h.Pruned) {
		t.changes, err = s.archivePage(ctx, h)
	} else {
		t.changes, err = s.archive().copyRows(ctx, h)
	}
	if err != nil {
		return e, err
	}
	return c.entities.advance(ctx, t)
}

// attempt runs the write's transaction, or stages its next piece.
func (c *commit) attempt(ctx context.Context, e entity) (entity, error) {
	if err := c.entities.sweep(ctx, &e); err != nil {
		return e, err
	}
	t, outbox, pieces, err := c.plan(ctx, &e)
	switch {
	case errors.Is(err, cql.ErrChanged):
		return c.entities.readAfterConflict(ctx, e, e.db.Quorum)
	case errors.Is(err, store.ErrNoMessage):
		return c.confirm(ctx, e, err)
	case err != nil:
		return e, err
	case c.preparation.ID != 0:
		return c.prepare(ctx, t)
	case e.mail.Staged.Pieces < len(pieces):
		t = begin(e)
		pieces[e.mail.Staged.Pieces].stage(t, c.digest)
		return c.entities.advance(ctx, t)
	}
	return c.complete(ctx, t, outbox)
}

// plan returns the write's last transaction, without index entries, and the pieces that must be staged before it.
func (c *commit) plan(ctx context.Context, e *entity) (t *mutation, outbox []outboxRow, pieces []piece, err error) {
	repeating, err := c.readMail(ctx, e)
	if err != nil {
		return nil, nil, nil, err
	}
	excerpt, err := c.entities.readNamed(ctx, e, c.write.Mail.Cancels)
	if err != nil {
		return nil, nil, nil, err
	}
	t = begin(*e)
	t.excerpt = excerpt
	messages, err := applyMail(t, &c.write.Mail, repeating)
	if err != nil {
		return nil, nil, nil, err
	}
	applyJournal(t, c.write, c.writer, c.digest)
	published := c.write.Events
	if c.feedsOff {
		published = nil // a feed that has earlier events must still learn which are pruned
	}
	outbox = outboxRows(messages, t.publish(c.write.Ownership.Shard.ID, published))
	t.openOutbox(outbox)
	t.mail.Outbox.First = cmp.Or(c.unrelayed.First, t.mail.Outbox.First)
	pieces = piecesOf(c.write.Events, t.header.Pruned, outbox)
	if len(pieces) == 0 {
		piece{c.write.Events, outbox}.store(t)
	}
	return t, outbox, pieces, nil
}

func (c *commit) addEntries(ctx context.Context, t *mutation) error {
	if len(c.write.Entries) == 0 {
		return nil
	}
	stored, err := t.indexRows(ctx)
	if err == nil {
		t.applyEntries(stored, c.write.Entries)
	}
	return err
}

// complete adds the index entries to the write's last transaction, and runs it.
func (c *commit) complete(ctx context.Context, t *mutation, outbox []outboxRow) (entity, error) {
	e := t.old
	if err := c.addEntries(ctx, t); err != nil {
		return e, err
	}
	applied, err := c.entities.run(ctx, t)
	if err != nil {
		c.noteEntries(t)
	}
	if errors.Is(err, store.ErrKeyTaken) {
		return c.refuseKey(ctx, e)
	}
	if err != nil {
		c.entities.uncertain.PutWeighted(commitID{e.partition, c.digest}, t.obsolete, 1+len(t.obsolete)/4)
		return e, err
	}
	if !applied {
		return c.entities.readAfterConflict(ctx, e, e.db.Quorum)
	}
	c.done, c.applied, c.outbox = true, t, outbox
	return t.entity, nil
}

// refuseKey returns the refusal if e is still current. The fence voids the claims of the write's other keys.
func (c *commit) refuseKey(ctx context.Context, e entity) (entity, error) {
	t := begin(e)
	t.fence()
	if t.mail.Staged != (staging{}) {
		t.unstage()
	}
	applied, err := c.entities.run(ctx, t)
	switch {
	case err != nil:
		return e, err
	case applied:
		return t.entity, store.ErrKeyTaken
	}
	return c.entities.readAfterConflict(ctx, e, e.db.Serial)
}

// noteEntries keeps the index hints of a failed attempt until the write has an outcome. Readers settle those
// that are forgotten.
func (c *commit) noteEntries(t *mutation) {
	id := commitID{t.partition, c.digest}
	all := append(t.changedEntries(), c.entities.uncertainEntries.Get(id)...)
	if n := min(len(all), driver.MaxPage); n > 0 {
		c.entities.uncertainEntries.PutWeighted(id, all[:n], n)
	}
}

func (c *commit) settleEntries(ctx context.Context, p partition) {
	id := commitID{p, c.digest}
	if all := c.entities.uncertainEntries.Get(id); len(all) > 0 {
		c.entities.uncertainEntries.Put(id, nil)
		c.settler.trySettle(ctx, all)
	}
}

// readMail reads the entries that the write acknowledges, and returns the messages that become due again.
func (c *commit) readMail(ctx context.Context, e *entity) (map[driver.Position]*messageRow, error) {
	var upTo [queueKinds]string
	var again []driver.Position
	for _, a := range c.write.Mail.Acks {
		kind := queueOf(a.Position)
		upTo[kind] = max(upTo[kind], rowKey(a.Position))
		if a.Next != 0 {
			again = append(again, a.Position)
		}
	}
	for kind := range queueKinds {
		if err := c.entities.readEntriesToChange(ctx, e, kind, upTo[kind]); err != nil {
			return nil, err
		}
	}
	rows, err := cql.MapAll(again, func(p driver.Position) (*messageRow, error) {
		return c.entities.message(ctx, e.partition, queueOf(p), p, e.db.Quorum)
	})
	repeating := map[driver.Position]*messageRow{}
	for i, p := range again {
		repeating[p] = rows[i]
	}
	return repeating, err
}

// applyMail changes the entity's own queues, and returns the messages for its outbox. Immediate messages
// to itself are among those, so that a commit never competes with senders.
func applyMail(t *mutation, mail *driver.Mail, repeating map[driver.Position]*messageRow) (outgoing []message, refusal error) {
	for _, a := range mail.Acks {
		existed, m := t.drop(queueOf(a.Position), a.Position), repeating[a.Position]
		if !existed || a.Next != 0 && m == nil {
			return nil, store.ErrNoMessage
		}
		if a.Next != 0 && !mail.Cancelled(m.Reminder) {
			t.repeat(m.body, a.Next)
		}
	}
	t.cancel(mail.Cancels)
	for _, m := range mail.Outbox {
		if m.Due != 0 && m.Type == t.Ring.Type && store.EntityKey(m.Entity) == t.ID {
			t.add(newMessage(m))
		} else {
			outgoing = append(outgoing, newMessage(m))
		}
	}
	return outgoing, nil
}

// applyJournal applies the rest of a write, except for the rows of its events.
func applyJournal(t *mutation, w *driver.Write, writer, digest string) {
	h, rest := &t.header, *w
	rest.Events = nil
	h.Commits = cmp.Or(h.Commits, t.now.UnixMicro()) // numbers results above those that a purge has deleted
	t.changes = append(t.changes, h.apply(t.partition, &rest, writer, digest)...)
	t.addTraces(w.Results)
	if len(w.Events) > 0 && h.Last == 0 { // a read would otherwise search the archive below the purge floor
		h.Pruned = max(h.Pruned, w.Events[0].Seq-1)
	}
	for _, e := range w.Events {
		h.Last, h.Largest = e.Seq, max(h.Largest, len(e.Data))
		h.Rows, h.Bytes = h.Rows+1, h.Bytes+len(e.Data)
	}
	t.owner, t.mail.Staged, t.mail.Origin = true, staging{}, h.Origin
	t.mail.Awaits = nil
	t.list()
}

func onlyCancels(m *driver.Mail) bool {
	return len(m.Cancels) > 0 && len(m.Acks)+len(m.Outbox)+len(m.Recalls) == 0
}
