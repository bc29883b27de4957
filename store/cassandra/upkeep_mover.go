package cassandra

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
)

const (
	movePage    = 256
	movesAtOnce = 4 // entities, which leaves room for traffic
)

var errUndecided = errors.New("the transaction of a hint may still apply")

// A mover writes hints again, in open lanes. The old ones stay until their lane is erased, so a scan that is
// under way misses neither.
type mover struct {
	entities *entities
	settler  *settler
}

// moveAll succeeds if none of the hints is needed any longer.
func (m mover) moveAll(ctx context.Context, page []hint.Hint) (err error) {
	if strings.HasPrefix(page[0].Class, hint.PrunedClass) { // no entity refers to these
		return m.entities.hints.AddAnywhere(ctx, page)
	}
	page = slices.DeleteFunc(page, func(h hint.Hint) bool { return h.Forward != nil })
	for some := range slices.Chunk(byTarget(page), movesAtOnce) {
		err = cmp.Or(cql.ForAll(some, func(group []hint.Hint) error { return m.settleAndMove(ctx, group) }), err)
	}
	return err
}

func (m mover) settleAndMove(ctx context.Context, group []hint.Hint) error {
	v, err := m.settler.settle(ctx, group)
	if err == nil && len(v.current) > 0 {
		err = m.move(ctx, v.current)
	}
	if err == nil && v.undecided {
		return errUndecided
	}
	return err
}

// move replaces those hints of one target that their entity refers to.
func (m mover) move(ctx context.Context, group []hint.Hint) error {
	return m.entities.change(ctx, m.entities.partition(group[0].Ring(), group[0].EntityKey), func(t *mutation) error {
		if index := group[0].Index; index != "" {
			r, err := t.indexRow(ctx, index, t.db.Serial)
			t.moveEntries(r, group)
			return err
		}
		stored, err := m.entities.referents(ctx, group)
		for _, h := range group {
			if e, ok := stored[h.Place()]; ok && e.Hint == h.Ref {
				t.move(h, e)
			}
		}
		return err
	})
}
