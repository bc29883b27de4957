package storetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type projectionTest struct {
	*journalTest
	reader driver.Projection
	worker driver.Ownership
}

func onProjections(f func(*testing.T, *projectionTest)) func(*testing.T, *world) {
	return onJournal(func(t *testing.T, j *journalTest) {
		reader := driver.Projection{ProjectionID: driver.ProjectionID{Cluster: "c", Name: "p"}, Type: "t", Workers: 2}
		j.equal(j.RegisterProjection(wait(t), reader), nil)
		f(t, &projectionTest{j, reader, j.claim("worker", 1)})
	})
}

func (p *projectionTest) save(generation int64, offsets ...driver.Offset) error {
	return p.SaveOffsets(wait(p.t), driver.Checkpoint{ProjectionID: p.reader.ProjectionID, Generation: generation, Worker: p.worker, Offsets: offsets})
}

func (p *projectionTest) summary() string {
	p.pass(time.Millisecond)
	all, err := p.ListProjections(wait(p.t), "c")
	p.equal(err, nil)
	s := all[0]
	p.equal(s.Projection, p.reader)
	return fmt.Sprintf("%s %d resetting=%t %d/%d lag=%t%s", s.Mode, s.Generation, s.Resetting, s.Position, s.Head, s.Lag > 0, s.Failure)
}

func (p *projectionTest) read(limit int, after ...driver.Offset) (text string) {
	pages, err := p.ReadEvents(wait(p.t), p.ring, after, limit)
	p.equal(err, nil)
	for _, page := range pages {
		for _, e := range page {
			text += fmt.Sprintf("%d:%s%d ", e.Position, e.Entity, e.Seq)
		}
		text += "|"
	}
	return text
}

func testOffsets(t *testing.T, p *projectionTest) {
	ctx, id := wait(t), p.reader.ProjectionID
	conflict := func(err error) {
		t.Helper()
		p.equal(errors.Is(err, store.ErrConflict), true)
	}
	p.equal(p.summary(), "running 1 resetting=false 0/0 lag=false")
	conflict(p.RegisterProjection(ctx, driver.Projection{ProjectionID: id, Type: "t", Workers: 3}))
	conflict(p.RegisterProjection(ctx, driver.Projection{ProjectionID: id, Type: "u", Workers: 2}))
	conflict(p.SetProjectionMode(ctx, driver.ProjectionID{Cluster: "d", Name: "p"}, driver.ProjectionPaused))

	p.equal(p.commit(p.write("a", 0, 3)), nil)
	saved := driver.Offset{Shard: "1", Position: 2, Head: 3, Failure: ` "it's" $1\`}
	p.equal(p.save(1, saved), nil)
	offsets, err := p.Offsets(ctx, id)
	p.equal([]any{offsets, err}, []any{[]driver.Offset{saved}, nil})
	p.equal(p.SetProjectionMode(ctx, id, driver.ProjectionPaused), nil)
	p.equal(p.RegisterProjection(ctx, p.reader), nil)
	p.equal(p.summary(), "paused 1 resetting=false 2/3 lag=true"+saved.Failure)

	p.equal(p.RewindProjection(ctx, id), nil)
	conflict(p.save(1, saved))
	successor := p.claim("worker", 2)
	conflict(p.save(2, saved))
	p.equal(p.summary(), "paused 2 resetting=true 0/3 lag=true")
	p.worker = successor
	p.equal(p.save(2), nil)
	p.equal(p.summary(), "paused 2 resetting=false 0/3 lag=true")
	p.equal(p.save(2, driver.Offset{Shard: "1", Position: 3}), nil)
	p.equal(p.SetProjectionMode(ctx, id, driver.ProjectionRetired), nil)
	p.equal(p.RegisterProjection(ctx, p.reader), nil)
	p.equal(p.summary(), "running 2 resetting=false 3/3 lag=false")
}

func testProjectionPages(t *testing.T, p *projectionTest) {
	small, large := p.write("a", 0, 3), p.write("b", 0, 3)
	large.Ownership, large.Events[1].Data = p.claim("2", 1), make([]byte, driver.PageBytes)
	p.equal(p.commit(small, large), nil)
	one, two := driver.Offset{Shard: "1", Position: 1}, driver.Offset{Shard: "2"}
	p.equal(p.read(3, one, driver.Offset{Shard: "none"}, two), "2:a2 3:a3 ||1:b1 |")
	p.equal(p.read(9, two, one), "1:b1 2:b2 ||")
	pages, err := p.ReadEvents(wait(t), p.ring, []driver.Offset{one}, 1)
	p.equal(err, nil)
	p.equal(pages[0][0].Record, small.Events[1])
}

func testRetention(t *testing.T, p *projectionTest) {
	ctx, start := wait(t), driver.Offset{Shard: "1"}
	release := func(limit, want int) {
		t.Helper()
		n, err := p.ReleaseEvents(ctx, p.ring, limit)
		p.equal([]any{n, err}, []any{want, nil})
	}
	p.equal(p.commit(p.write("a", 0, 2)), nil)
	p.equal(p.commit(p.write("b", 0, 1)), nil)
	p.equal(p.save(1, driver.Offset{Shard: "1", Position: 1}), nil)
	w := p.write("a", 2, 2)
	w.Snapshot, w.Prune = &driver.Snapshot{Record: driver.Record{Seq: 4, Name: "s"}}, 4
	p.equal(p.commit(w), nil)
	if p.Advance != nil && p.read(1, start) == "1:a1 |" { // the store leaves all pruned events to ReleaseEvents
		release(9, 1)
	}
	release(9, 0)
	p.equal(p.read(9, start), "2:a2 3:b1 4:a3 5:a4 |")
	p.equal(p.read(2, start), "2:a2 3:b1 |")

	slow := p.reader
	slow.Name = "slow"
	p.equal(p.RegisterProjection(ctx, slow), nil)
	p.equal(p.save(1, driver.Offset{Shard: "1", Position: 4}), nil)
	p.equal(p.summary(), "running 1 resetting=false 4/5 lag=true")
	release(9, 0)
	p.equal(p.SetProjectionMode(ctx, slow.ProjectionID, driver.ProjectionRetired), nil)
	release(1, 1)
	release(9, 1)
	p.equal(p.read(9, start), "3:b1 5:a4 |")
	p.equal(p.SetProjectionMode(ctx, p.reader.ProjectionID, driver.ProjectionRetired), nil)
	release(9, 1)
}
