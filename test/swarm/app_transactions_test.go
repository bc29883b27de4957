package swarm

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func (e *edge) swaps() bool { return e.via == "join" && e.to.swap }

// followAll follows the edges of an effect in order. If that is planned, successive calls of its transaction overlap.
func (a *app) followAll(s *Account, c entity.Ctx, kind int, x *effect) error {
	var calls sync.WaitGroup
	errs := make([]error, len(x.next))
	for i, e := range x.next {
		if x.overlaps && e.via == "join" && !e.swaps() && !a.on["codecOutage"] && !a.on["codecBlips"] { // a codec's wait would delay a call
			calls.Go(func() { errs[i] = a.follow(s, c, kind, x, e) })
			time.Sleep(time.Nanosecond) // ends only when the call waits or has returned
			continue
		}
		calls.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
		if err := a.follow(s, c, kind, x, e); err != nil {
			return err
		}
	}
	calls.Wait()
	return cmp.Or(errs...)
}

// findCaller checks that a participant finds the name that its caller has taken, but not yet committed. caller may be nil.
func (a *app) findCaller(c entity.Ctx, x, caller *effect) error {
	if !x.finds || caller == nil {
		return nil
	}
	k := &a.kinds[caller.at%2]
	found, err := collect(k.byName.Find(c, k.typ.On(c), entity.IndexQuery{Prefix: entity.IndexKey{caller.name}}))
	if err != nil {
		return fmt.Errorf("%w: %s", entity.ErrTemporary, err.Error())
	}
	a.count("searches of participants")
	if !slices.ContainsFunc(found, func(e entity.IndexEntry[Summary]) bool { return e.ID == idOf(caller.at) }) {
		a.failf("index: %s finds %v under the name that %s has taken", x.id, found, caller.id)
	}
	return nil
}
