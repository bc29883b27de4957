//go:build full || acceptance

package manage_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/troupetest"
)

func TestReplicatedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 2, func(n *troupe.Node) (http.Handler, error) { return manage.Handler(n, manage.Options{}) })
		want := func(path string, texts ...string) {
			t.Helper()
			w := httptest.NewRecorder()
			c.App(0).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			for _, text := range texts {
				if !strings.Contains(w.Body.String(), text) {
					t.Errorf("GET %s = %s, want %s", path, w.Body, text)
				}
			}
		}
		want("/replicated-data", `"count":0`, `"keys":[]`)
		c.Partition(0)
		var writes sync.WaitGroup
		for _, name := range []string{"c", "a", "b"} {
			writes.Go(func() {
				k, err := replica.Open[crdt.Flag](c.Node(0), name)
				if err == nil {
					err = k.Update(t.Context(), replica.All, func(_ *crdt.Writer, f crdt.Flag) crdt.Flag { return f.SwitchOn() })
				}
				if !errors.Is(err, replica.ErrUnconfirmed) {
					t.Errorf("write of %s: %v", name, err)
				}
			})
		}
		time.Sleep(time.Second)
		want("/replicated-data?after=a&limit=1", `"count":3`, `"waiting":3`, `[{"key":"b","type":"Flag","bytes":30}]`, `"next":"b"`)
		want("/replicated-data?limit=0", "limit must be")
		want("/why", `"what":"replication"`, `write of key \"a\" has reached 1 of 2`, c.Address(1).String())
		writes.Wait()
		want("/replicated-data", `"waiting":0`)
	})
}
