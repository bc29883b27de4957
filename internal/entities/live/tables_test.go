package live

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/store/driver"
)

// listsAfter calls events with the tables of an entity "a" that refuses every connection. It
// returns the length of each list that the presence function gets within the next minute.
func listsAfter(events func(*Tables)) (lengths []int) {
	var tables *Tables
	ready := make(chan struct{})
	tables = NewTables(Host{
		Renewal:     time.Hour,
		Gone:        func(member.ID) bool { return false },
		HostedSince: func(string) driver.Epoch { return driver.Epoch{} },
		Present: func(id string) (elsewhere bool, err error) {
			<-ready
			if !tables.Changed(id) {
				return false, nil
			}
			switch run := tables.Next(id, true, false); {
			case run == nil:
			case run.Admission:
				tables.Fail(id, []byte("refused"))
			default:
				lengths = append(lengths, len(run.Callers))
				run.Commit()
			}
			return false, nil
		},
	})
	events(tables)
	close(ready)
	time.Sleep(time.Minute)
	synctest.Wait()
	return lengths
}

// A marker means that the stored list may name connections that have closed. The presence function
// must get the empty list, whatever else reaches the table before or after the marker is found.
func TestMarkedEntityWithoutConnectionsGetsAnEmptyList(t *testing.T) {
	adopt := func(tables *Tables) { tables.Adopt("a") }
	for name, event := range map[string]func(*Tables){
		"a move of an empty table": func(tables *Tables) { tables.Restore("a", &Snapshot{}) },
		"a move of an empty session": func(tables *Tables) {
			tables.Restore("a", &Snapshot{Sessions: []sessionState{{ID: 1, Token: 1}}})
		},
		"a connection that is refused": func(tables *Tables) {
			request := Request{Number: 1, Session: 1, Added: []Connection{{ID: 1}}}
			_ = tables.Serve("a", request, Policy{Admits: true}, func(Answer) {}) // it fails only if the node is gone
		},
	} {
		for order, events := range map[string][2]func(*Tables){"before": {adopt, event}, "after": {event, adopt}} {
			t.Run("found "+order+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					got := listsAfter(func(tables *Tables) {
						events[0](tables)
						events[1](tables)
					})
					if !slices.Equal(got, []int{0}) {
						t.Errorf("the presence function got lists of the lengths %v, want one empty list", got)
					}
				})
			})
		}
	}
}
