package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inSandbox(t *testing.T) (*service, *entity.Sandbox) {
	sandbox := entity.NewStrictSandbox()
	t.Cleanup(func() { sandbox.Close() })
	s := new(service)
	must(t, s.join(t.Context(), sandbox, entity.Sharding{}))
	must(t, Publish.In(sandbox, s.publish))
	return s, sandbox
}

// A twin has no push. Listening to this one gives a test a connection without a socket.
var silence = entity.Push[entity.None](Twins, "silence")

// plugIn connects a device of the site "lab", and reports its power.
func plugIn(t *testing.T, s *service, name string, watts int) (unplug func()) {
	id := entity.JoinID("lab", name)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for _, err := range silence.Listen(ctx, s.twins, id) {
			if err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		}
	}()
	_, err := Report(ctx, s.twins, id, Reading{Watts: watts})
	must(t, err)
	return cancel
}

func expectTotals(t *testing.T, s *service, want Summary) (counted time.Time) {
	t.Helper()
	time.Sleep(10 * time.Second)
	got, err := Totals(t.Context(), s.sites, "lab", entity.None{})
	must(t, err)
	want.Counted = got.Counted
	if got != want {
		t.Errorf("totals: %+v, want %+v", got, want)
	}
	return got.Counted
}

func TestASiteFollowsItsDevicesAndRecounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sandbox := inSandbox(t)
		plugIn(t, s, "lamp", 40)
		unplug := plugIn(t, s, "fan/1", 25)
		expectTotals(t, s, Summary{Devices: 2, Online: 2, Watts: 65})
		unplug()
		before := expectTotals(t, s, Summary{Devices: 2, Online: 1, Watts: 40})
		sandbox.Restart()
		after := expectTotals(t, s, Summary{Devices: 2, Online: 1, Watts: 40})
		if !after.After(before) {
			t.Errorf("counted at %v after the restart, want later than %v", after, before)
		}
	})
}

func TestASiteIgnoresAnOldVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inSandbox(t)
		for _, twin := range []Twin{{Version: 2}, {Version: 1, Online: true}} {
			_, err := Update(t.Context(), s.sites, "lab", Device{"lamp", twin})
			must(t, err)
		}
		expectTotals(t, s, Summary{Devices: 1})
	})
}

func TestSerialsOwnersListsAndARollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inSandbox(t)
		plugIn(t, s, "a", 1)
		time.Sleep(time.Second)
		routes := s.routes()
		const lab = "/sites/lab/devices"
		for _, step := range []struct{ path, body, want string }{
			{lab + "/a/serial", `"7"`, "200"},
			{lab + "/b/serial", `"7"`, "409"},
			{lab + "/b/serial", `""`, "422"},
			{"/serials/7", "", `200 {"entries":[{"id":"lab/a","value":{}}]}`},
			{lab + "/a/owner", `"ann"`, "200 1"},
			{lab + "/b/owner", `"bob"`, "200 1"},
			{lab + "/c/owner", `"bob"`, "200 2"},
			{lab + "/d/owner", `"bob"`, "200 3"},
			{lab + "/a/owner", `"bob"`, "422"},
			{lab + "/d/owner", `"ann"`, "200 2"},
			{lab + "/a/owner", `"bob"`, "200 3"},
			{lab + "/a/owner", `"bob"`, "200 3"},
			{"/rollouts/1", `"2.0"`, "200 4"},
			{"/sites/lab/online/true", "", `200 {"entries":[{"id":"lab/a","value":{}}]}`},
			{lab + "?reverse=true", "", `200 {"entries":[{"id":"lab/d","value":{"version":3,"site":"lab","owner":"ann","firmware":"2.0"`},
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, step.path, strings.NewReader(step.body))
			if step.body == "" {
				r.Method = http.MethodGet
			}
			routes.ServeHTTP(w, r)
			if got := fmt.Sprint(w.Code, w.Body); !strings.HasPrefix(got, step.want) {
				t.Errorf("%v: got %s", step, got)
			}
		}
	})
}

func TestPlay(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	var out strings.Builder
	must(t, play(&out, 2))
	const want = `Three nodes are up, and 40 devices connect.
  site-0: 2 of 2 online, 21 W, newly counted
The site moves to another node.
  site-0: 2 of 2 online, 21 W, kept in memory
device-00 is set to eco while it is offline. The site's node crashes.
device-00 is back, and runs in eco.
  site-0: 2 of 2 online, 21 W, newly counted
`
	if out.String() != want {
		t.Errorf("the play printed:\n%s\nwant:\n%s", &out, want)
	}
}
