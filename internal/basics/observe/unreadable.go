package observe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

const (
	waitUnreadable member.WaitKind = "unreadable"

	maxUnreadable = 20
	// unreadableShown also ends the report of an entity that was repaired on another node.
	unreadableShown = 5 * time.Minute
)

// Unreadable has the latest entities whose stored data a node could not read.
type Unreadable struct {
	size atomic.Int64 // of all; it spares sound entities the lock
	mu   sync.Mutex
	all  []unreadableEntity // in the order of their last failures
	// omitted counts the reports that newer ones have pushed out, since all was last empty.
	omitted int
}

type unreadableEntity struct {
	typ, entity, cause string
	first, last        time.Time
}

// Note records a failed recovery.
func (u *Unreadable) Note(typ, entity string, cause error) {
	now := time.Now()
	e := unreadableEntity{typ, entity, fmt.Sprintf("%.500s", cause), now, now}
	u.update(func(all []unreadableEntity) []unreadableEntity {
		if i := slices.IndexFunc(all, e.isSame); i >= 0 {
			e.first = all[i].first
			all = slices.Delete(all, i, i+1)
		}
		all = append(all, e)
		excess := max(0, len(all)-maxUnreadable)
		u.omitted += excess
		return all[excess:]
	})
}

// Forget follows a recovery or a repair.
func (u *Unreadable) Forget(typ, entity string) {
	if u.size.Load() == 0 {
		return
	}
	e := unreadableEntity{typ: typ, entity: entity}
	u.update(func(all []unreadableEntity) []unreadableEntity { return slices.DeleteFunc(all, e.isSame) })
}

func (u *Unreadable) update(change func([]unreadableEntity) []unreadableEntity) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = slices.DeleteFunc(u.all, unreadableEntity.isOld)
	if len(u.all) == 0 {
		u.omitted = 0
	}
	u.all = change(u.all)
	u.size.Store(int64(len(u.all)))
}

// Waits describes the entities for /why, the latest first.
func (u *Unreadable) Waits() []member.Wait {
	waits := u.waits(func(unreadableEntity) bool { return true })
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(waits) > 0 && u.omitted > 0 {
		waits[len(waits)-1].Why += fmt.Sprintf("; earlier reports left out: %d", u.omitted)
	}
	return waits
}

// WaitsOf is Waits for one entity.
func (u *Unreadable) WaitsOf(typ, entity string) []member.Wait {
	return u.waits(unreadableEntity{typ: typ, entity: entity}.isSame)
}

func (u *Unreadable) waits(wanted func(unreadableEntity) bool) (waits []member.Wait) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, e := range slices.Backward(u.all) {
		if wanted(e) && !e.isOld() {
			waits = append(waits, e.wait())
		}
	}
	return waits
}

func (e unreadableEntity) isSame(other unreadableEntity) bool {
	return e.typ == other.typ && e.entity == other.entity
}

func (e unreadableEntity) isOld() bool { return time.Since(e.last) > unreadableShown }

func (e unreadableEntity) wait() member.Wait {
	return member.Wait{
		About: member.About{Type: e.typ, ID: idOfKey(e.entity), Actions: []string{"Repair"}},
		What:  waitUnreadable, Since: e.first, Why: "an entity's calls fail: " + printable.Text(e.cause),
		Act: `deploy a release that can read it; if the record is damaged, use "troupe state", or for a run "troupe workflows delete"`,
	}
}

// idOfKey undoes the quoting of store.EntityKey.
func idOfKey(key string) string {
	if strings.HasPrefix(key, `"`) {
		key, _ = strconv.Unquote(key) // empty for a key that was shortened
	}
	return key
}
