//go:build full || acceptance

package growth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// slowLoads makes an index build last long enough for calls to overlap it.
type slowLoads struct{ *store.Memory }

func (s slowLoads) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	defer wake.Pause(ctx.Done(), 200*time.Millisecond)
	return s.Memory.Load(ctx, r, queries)
}

type directory struct {
	users   *entity.Client[string]
	set     entity.Op[string, string, int] // an empty email deletes the user
	byEmail *entity.Index[string, string]
}

func joinDirectory(n *troupe.Node, unique bool) (d directory, err error) {
	users := entity.Stored[string]("user")
	d.set = entity.Method(users, "set", func(stored *string, c entity.Ctx, email string) (int, error) {
		*stored = email
		if email == "" {
			c.Delete()
		}
		return 0, nil
	})
	d.byEmail = entity.NewIndex(users, "email", func(email *string) ([]entity.IndexKey, string) { return []entity.IndexKey{{*email}}, *email })
	if unique {
		d.byEmail.Unique()
	}
	d.users, err = users.Join(n, entity.Sharding{Shards: 4})
	return d, err
}

func TestKeysChangeHandsWhileAnIndexBecomesUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const users = 400
		db, unique := slowLoads{store.NewMemory()}, false
		c := troupetest.New(t, 2, func(n *troupe.Node) (directory, error) { return joinDirectory(n, unique) },
			func(_ int, c *troupe.Config) { c.Store = db })
		var acknowledged sync.Map
		set := func(node int, id, email string) error {
			_, err := c.App(node).set(t.Context(), c.App(node).users, id, email)
			if err == nil {
				acknowledged.Store(id, email)
			}
			return err
		}
		concurrently(t, users, func(i int) error { return set(0, fmt.Sprint(i), fmt.Sprint(i)) })
		time.Sleep(15 * time.Second)
		unique = true
		for i := range c.Size() {
			check(t, c.Leave(i))
			check(t, c.Restart(i))
		}
		concurrently(t, users, func(i int) error { // each user is deleted or changes its key, and two others compete for that
			time.Sleep(time.Duration(i%100) * 30 * time.Millisecond)
			key, rival := fmt.Sprint(i), make(chan error)
			freed := set(0, key, []string{"", "new" + key}[i%2])
			go func() { rival <- set(1, "b"+key, key) }()
			a, b := set(0, "a"+key, key), <-rival
			if (a == nil) == (b == nil) || !errors.Is(errors.Join(a, b), entity.ErrDuplicate) {
				t.Errorf("key %s: %v and %v, want one success and one duplicate", key, a, b)
			}
			return freed
		})
		idleMinute()
		got, want := map[any]any{}, maps.Collect(acknowledged.Range)
		maps.DeleteFunc(want, func(_, email any) bool { return email == "" })
		for e, err := range c.App(0).byEmail.Find(t.Context(), c.App(0).users, entity.IndexQuery{Strict: true}) {
			check(t, err)
			if _, repeated := got[e.ID]; repeated {
				t.Errorf("user %s has two entries", e.ID)
			}
			got[e.ID] = e.Value
		}
		if !maps.Equal(got, want) {
			t.Errorf("the index has %v, want %v", got, want)
		}
		if waits := append(c.Node(0).Why().Waits, c.Node(1).Why().Waits...); len(waits) > 0 {
			t.Errorf("/why has %v, want no duplicate and no build", waits)
		}
	})
}

func TestFindDoesNotWaitWhenUniqueIsRemovedAndAddedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, unique, users := slowLoads{store.NewMemory()}, true, 0
		c := troupetest.New(t, 2, func(n *troupe.Node) (directory, error) { return joinDirectory(n, unique) },
			func(_ int, c *troupe.Config) { c.Store = db })
		add := func(email string) error {
			_, err := c.App(0).set(t.Context(), c.App(0).users, fmt.Sprint(users), email)
			if err == nil {
				users++
			}
			return err
		}
		deploy := func() {
			for i := range c.Size() {
				check(t, c.Leave(i))
				check(t, c.Restart(i))
				for step := range 20 {
					check(t, add(fmt.Sprint(users)))
					d, began, found := c.App(step%2), time.Now(), 0
					for _, err := range d.byEmail.Find(t.Context(), d.users, entity.IndexQuery{}) {
						check(t, err)
						found++
					}
					if took := time.Since(began); found != users || took > 0 {
						t.Fatalf("Find yields %d users in %v, want %d at once", found, took, users)
					}
					time.Sleep(time.Second)
				}
			}
		}
		check(t, add("first"))
		unique = false
		deploy()
		check(t, add("first"))
		check(t, add("second"))
		unique = true
		deploy()
		idleMinute()
		if err := add("second"); !errors.Is(err, entity.ErrDuplicate) {
			t.Errorf("a key from the time without Unique is taken again: %v", err)
		}
	})
}
