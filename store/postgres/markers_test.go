//go:build full || acceptance

package postgres

import (
	"errors"
	"testing"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The first of the two commits is stopped just before it stores its marker.
func TestRevocationRacesACommit(t *testing.T) {
	c := newContest(t)
	must(t, errors.Join(c.Claim(t.Context(), tenureOf("1")), c.Claim(t.Context(), tenureOf("2")), c.commit(eventOf("shop2", 1))()))
	for _, kind := range []string{"state", "event"} {
		for _, first := range []string{"reader", "promise"} {
			suffix := kind + first
			w := eventOf(suffix+"1", 1)
			if kind == "state" {
				w.Events, w.Snapshot = nil, &driver.Snapshot{Record: w.Events[0]}
			}
			w.Promises = []driver.Promise{{Name: "*promise" + suffix, Ownership: tenureOf("2"), Entity: "shop2", Seq: 1}}
			read := c.transact("*reader"+suffix, w)
			var atRevocation []driver.History
			revoke := func() (err error) {
				revoked := c.commit(driver.Write{Ownership: tenureOf("2"), Entity: "any", Results: markerOf("*promise" + suffix)})()
				atRevocation, err = c.Load(t.Context(), w.TypeID(), []driver.Query{{Entity: w.Entity, Limit: 1, Snapshot: true}})
				return errors.Join(revoked, err)
			}
			trigger := `BEFORE INSERT ON journal_results FOR EACH ROW WHEN (NEW.key = 'commit:*` + first + suffix + `')`
			if first == "reader" {
				must(t, errors.Join(c.overlap(trigger, read, revoke)...))
				if atRevocation[0].Head != 1 {
					t.Errorf("%s: the reader has committed after the revocation", kind)
				}
			} else {
				errs := c.overlap(trigger, revoke, read)
				if errs[0] != nil || !errors.Is(errs[1], store.ErrAborted) {
					t.Errorf("%s: got %v; want a revocation, and an aborted reader", kind, errs)
				}
			}
			execute(t, c.admin, `DROP FUNCTION pause CASCADE`)
		}
	}
	c.expectNoDeadlock()
}
