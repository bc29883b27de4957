//go:build full || acceptance

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// An absentStore fails the query with which a node looks for pending messages.
type absentStore struct {
	*store.Memory
	away atomic.Bool
}

func (s *absentStore) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	if s.away.Load() {
		return nil, store.ErrUnknown
	}
	return s.Memory.Pending(ctx, cluster, after, until, limit)
}

func TestTheTimelineHasOutagesAndChangesOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &absentStore{Memory: store.NewMemory()}
		c := troupetest.New(t, 2, func(n *troupe.Node) (http.Handler, error) {
			_, err := entity.Stored[int]("wallet").Join(n)
			succeed(t, err)
			return manage.Handler(n, manage.Options{Token: pageToken, AllowRepairs: true, OpenReads: true})
		}, func(_ int, c *troupe.Config) { c.Store = db })
		send := func(node int, method, path, body string) []byte {
			r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+pageToken)
			c.App(node).ServeHTTP(w, r)
			return w.Body.Bytes()
		}
		for _, away := range []bool{true, false} {
			db.away.Store(away)
			time.Sleep(time.Minute)
		}
		for _, body := range []string{`{"seq":0,"state":1,"dryRun":true}`, `{"seq":0,"state":1}`, `{"seq":7,"state":2}`} {
			send(1, "PUT", "/entity/state?type=wallet&id=ann", body)
		}
		send(1, "DELETE", "/entity?type=wallet&id=ann", "")
		send(1, "DELETE", "/entity?type=wallet&id=nobody", "")

		var o manage.Overview
		succeed(t, json.Unmarshal(send(0, "GET", "/cluster/overview", ""), &o))
		for text, want := range map[string]int{
			"has lost the database": 2, "has the database again": 2, "repair an entity of type wallet": 1, "erase an entity of type wallet": 1, "times": 0, "ann": 0,
		} {
			if got := strings.Count(fmt.Sprint(o.Timeline), text); got != want {
				t.Errorf("%q is in the timeline %d times, want %d: %v", text, got, want, o.Timeline)
			}
		}
	})
}
