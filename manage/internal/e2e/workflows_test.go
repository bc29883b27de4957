package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

const (
	markup    = `<img src=x onerror="alert(1)">&amp;`
	pageToken = "0123456789abcdef"
)

const (
	month  = 30 * 24 * time.Hour
	bigInt = 9007199254740993 // the first that a float64 rounds
)

type (
	ledger struct {
		Total int64
		Note  string
	}
	booked struct {
		Amount int64
		Note   string
	}
	// A plan is the input of a run, and says what it does.
	plan struct {
		Do     string
		Secret string
		N      int64
	}
)

var (
	ledgers = entity.EventSourced("ledger", func(l *ledger, e any) { l.Total, l.Note = l.Total+e.(booked).Amount, e.(booked).Note },
		entity.Event[booked]("booked"), entity.SnapshotEvery(7))
	book = entity.Method(ledgers, "book", func(l *ledger, c entity.Ctx, b booked) (int64, error) {
		if b.Note == "block" {
			<-c.Done()
			return 0, c.Err()
		}
		c.Emit(b)
		return l.Total, nil
	})
	remind = entity.Method(ledgers, "remind", func(_ *ledger, c entity.Ctx, name string) (bool, error) {
		book.Remind(c, name, deliver.Every(month), booked{Amount: 1})
		return true, nil
	})
	erase = entity.Method(ledgers, "erase", func(_ *ledger, c entity.Ctx, _ entity.None) (bool, error) { c.Delete(); return true, nil })

	approved = workflow.NewSignal[string]("approved")
	unread   = workflow.NewSignal[string]("unread")
	shipping = workflow.New("shipping", func(w workflow.Ctx, _ int) (int, error) { return 0, workflow.Sleep(w, "transit", month) })
)

// A shop is one node's part of an application with workflows.
type shop struct {
	http.Handler
	ledgers *entity.Client[ledger]
	orders  *workflow.Runs[plan, string]
}

// pause is a step that takes d in each attempt, and fails in the first ones.
func pause(w workflow.Ctx, name string, d time.Duration, failures int) (string, error) {
	return workflow.Step(w, name, func(ctx context.Context) (string, error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return "", ctx.Err()
		}
		if entity.TaskAttempt(ctx) <= failures {
			return "", fmt.Errorf("503 from the bank %s\x1b", markup)
		}
		return "secret result", nil
	}, entity.Backoff(100*time.Millisecond, time.Minute), entity.Attempts(1000), entity.Timeout(time.Hour))
}

func checkout(w workflow.Ctx) error {
	_, err := workflow.Call(w, "reserve", book, "stock", booked{Amount: -20})
	var branches []*workflow.Future[string]
	for i, name := range []string{"check address", "score risk", "quote " + markup} {
		branches = append(branches, workflow.Go(w, func(w workflow.Ctx) (string, error) { return pause(w, name, time.Duration(i+1)*90*time.Millisecond, 0) }))
	}
	for _, b := range branches {
		_, failed := b.Get(w)
		err = errors.Join(err, failed)
	}
	_, failed := pause(w, "charge", 60*time.Millisecond, 2)
	_, timeout := approved.Wait(w, "approval", month)
	return errors.Join(err, failed, timeout, workflow.Sleep(w, "return period", month))
}

func follow(w workflow.Ctx, p plan, fixed *atomic.Bool) (_ string, err error) {
	switch p.Do {
	case "checkout":
		err = checkout(w)
	case "call":
		_, err = workflow.Call(w, "reserve", book, "blocked", booked{Note: "block"})
	case "child":
		_, err = workflow.Child(w, "ship", shipping, "parcel", 0)
	case "parent":
		return "", workflow.Continue(w, plan{Do: "continued"})
	case "continued":
		_, packErr := pause(w, "pack", 0, 0)
		w.SetProgress("shipping the parcel")
		_, err = workflow.Child(w, "ship", shipping, w.ID()+strings.Repeat("x", 200), 0)
		err = errors.Join(packErr, err)
	case "slow":
		_, err = pause(w, "render", 50*time.Minute, 0)
	case "flaky":
		_, err = pause(w, "charge", 0, 1000)
	case "many":
		for i := 0; i < int(p.N) && err == nil; i++ {
			_, err = pause(w, fmt.Sprint("item ", i), 0, map[int]int{77: 1}[i])
		}
	case "stall":
		if _, err = pause(w, "prepare", 20*time.Millisecond, 0); !fixed.Load() {
			panic("no price for " + markup)
		}
	case "fail":
		err = errors.New("out of stock")
	}
	return p.Secret, err
}

// newShops starts a cluster. Its runs with the plan "stall" stall until fixed is set.
func newShops(t *testing.T, size int, fixed *atomic.Bool) *troupetest.Cluster[shop] {
	db := store.NewMemory()
	order := workflow.New("order", func(w workflow.Ctx, p plan) (string, error) { return follow(w, p, fixed) }, workflow.Retention(12*month), workflow.Deadline(24*month))
	return troupetest.New(t, size, func(n *troupe.Node) (s shop, _ error) {
		var errs [4]error
		s.ledgers, errs[0] = ledgers.Join(n, entity.Sharding{Shards: 6})
		s.orders, errs[1] = order.Join(n, entity.Sharding{Shards: 6})
		_, errs[2] = shipping.Join(n, entity.Sharding{Shards: 6})
		s.Handler, errs[3] = manage.Handler(n, manage.Options{Token: pageToken, OpenReads: true})
		return s, errors.Join(errs[:]...)
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// fetch makes a request, checks its status and returns its body. An operation makes it a PUT.
func (s shop) fetch(t *testing.T, path, token, operation string, status int) string {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, strings.NewReader("operation="+operation))
	if operation != "" {
		r.Method = http.MethodPut
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasPrefix(path, "/why") {
		r.Header.Set("Accept", "text/plain")
	}
	w := httptest.NewRecorder()
	if s.ServeHTTP(w, r); w.Code != status {
		t.Errorf("%s %s: status %d, want %d: %s", r.Method, path, w.Code, status, w.Body)
	}
	return w.Body.String()
}

func fetchJSON[T any](t *testing.T, s shop, path, token string) (doc T) {
	t.Helper()
	succeed(t, json.Unmarshal([]byte(s.fetch(t, path, token, "", http.StatusOK)), &doc))
	return doc
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("%q is missing from:\n%s", text, got)
		}
	}
}

func activeEntities(c *troupetest.Cluster[shop], typ string) (n int) {
	for i := range c.Size() {
		for _, r := range shard.Regions(c.Node(i)) {
			if r.TypeName() == typ {
				n += r.Stats().Entities()
			}
		}
	}
	return n
}

func TestWhyNamesWhatARunWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newShops(t, 3, new(atomic.Bool))
		want := map[string][]string{
			"checkout": {"the run is waiting, and not in memory", `pending: the run waits for signal "approval" (approved) until 2000-01-31`},
			"call":     {`the run waits for call "reserve" (ledger/blocked)`},
			"child":    {`the run waits for child "ship" (workflow.shipping/parcel)`},
			"slow":     {"the run is running; its shard", `running: the run waits for step "render"`},
			"flaky":    {"workflow: the run waits for attempt", `of step "charge", which has failed with: 503 from the bank`},
			"stall":    {"the run is stalled, and not in memory", "stalled run: panicked: no price", "troupe workflows retry order"},
			"fail":     {"the run has failed"},
		}
		for id := range want {
			succeed(t, c.App(0).orders.Start(t.Context(), id, plan{Do: id}))
		}
		succeed(t, c.App(0).orders.Start(t.Context(), "approved", plan{Do: "checkout"}), approved.Send(t.Context(), c.App(0).orders, "approved", ""))
		want["approved"] = []string{`the run waits for sleep "return period" until 2000-01-31`}
		want["unused"] = []string{"nothing is stored or active under this ID"}
		time.Sleep(90 * time.Second)
		before := activeEntities(c, "workflow.order")
		for id, texts := range want {
			for node := range 3 {
				text := c.App(node).fetch(t, "/why?type=workflow.order&id="+id, "", "", http.StatusOK)
				if wantTexts(t, text, texts...); strings.Contains(text, "\x1b") || strings.Count(text, "503 from") > 1 {
					t.Errorf("a control character or a repeat: %q", text)
				}
			}
		}
		if after := activeEntities(c, "workflow.order"); after > before || before > 3 {
			t.Errorf("%d runs were active before the questions, and %d after them", before, after)
		}
	})
}

func TestShowARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newShops(t, 2, new(atomic.Bool))
		const id = "a/b?c=%\xff"
		orders, path := c.App(0).orders, "/workflows/order/run?id="+url.QueryEscape(id)
		succeed(t, orders.Start(t.Context(), id, plan{"checkout", "secret input", bigInt}), orders.Start(t.Context(), "slow", plan{Do: "slow"}),
			approved.Send(t.Context(), orders, id, "secret signal"), unread.Send(t.Context(), orders, id, "secret queued"))
		time.Sleep(time.Minute)
		if open := c.App(1).fetch(t, path, "", "", http.StatusOK); strings.Contains(open, "secret") || strings.Contains(open, `"text"`) {
			t.Errorf("payloads without the token: %s", open)
		}
		c.App(1).fetch(t, path, "wrong", "", http.StatusUnauthorized)
		run := fetchJSON[adminjson.Run](t, c.App(1), path, pageToken)
		if run.Status != workflow.Waiting || run.Total != 7 || run.Troubled != 2 || len(run.Steps) != 7 || len(run.Signals) != 1 {
			t.Fatalf("%+v", run)
		}
		reserve, charge, approval := run.Steps[0], run.Steps[4], run.Steps[5]
		wantTexts(t, run.Input.Text+charge.Result.Text+approval.Result.Text+run.Signals[0].Value.Text,
			"secret input", fmt.Sprint(bigInt), "secret result", "secret signal", "secret queued")
		if reserve.Result.Text != "-20" { // which is one byte, and as JSON a 3
			t.Errorf("the call's result: %s", reserve.Result.Text)
		}
		for i, a := range charge.Retried {
			if a.Number != i+1 || a.Ended.Sub(a.Began) != 60*time.Millisecond || !strings.Contains(a.Error, "503") {
				t.Errorf("attempt %d: %+v", i+1, a)
			}
		}
		if len(charge.Retried) != 2 || charge.Error != "" {
			t.Errorf("%+v", charge)
		}
		if page := fetchJSON[adminjson.Run](t, c.App(0), path+"&after=2&limit=3", ""); page.Next != 5 || page.Steps[2].Name != "charge" {
			t.Errorf("a page: %+v", page)
		}
		for node := range 2 {
			if steps := fetchJSON[adminjson.Run](t, c.App(node), "/workflows/order/run?id=slow", "").Steps; len(steps) != 1 || steps[0].Executing.IsZero() {
				t.Errorf("node %d does not show the running step: %+v", node, steps)
			}
		}
		listed := fetchJSON[adminjson.Runs](t, c.App(0), "/workflows/order?status=waiting", "").Runs
		if len(listed) != 1 || listed[0].ID != `"a/b?c=%\xff"` || listed[0].QueryID != url.QueryEscape(id) {
			t.Errorf("%+v", listed)
		}
	})
}

func TestWorkflowRoutesRefuseBadRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShops(t, 1, new(atomic.Bool)).App(0)
		succeed(t, s.orders.Start(t.Context(), "done", plan{}), s.orders.Start(t.Context(), "open", plan{Do: "checkout"}))
		time.Sleep(time.Minute)
		for _, r := range []struct {
			path, token, operation string
			status                 int
		}{
			{"order/run?id=open", "", "Cancel", 401},
			{"order/run?id=open", "wrong", "Retry", 401},
			{"order/run?id=open", pageToken, "Retry", 409},
			{"order/run?id=open", pageToken, "Erase", 400},
			{"order/run?id=done", pageToken, "Cancel", 409},
			{"order/run?id=other", pageToken, "Cancel", 404},
			{"order/run?id=open", "", "Delete", 401},
			{"order/run?id=done", pageToken, "Terminate", 409},
			{"order/run?id=done", pageToken, "Restart", 409},
			{"order/run?id=other", pageToken, "Delete", 404},
			{"order/run?id=open", pageToken, "Delete&dryRun=true", 400},
			{"order/items?id=other", pageToken, "Skip&sweep=all&items=all", 404},
			{"order/items?id=other", pageToken, "Skip&sweep=all&items=all&dryRun=true", 400},
			{"order/run?id=open", pageToken, "Restart&dryRun=yes", 400},
			{"order/run?id=open", pageToken, "Restart&from=charge&fromBeginning=true", 400},
			{"order/run?id=open", pageToken, "Delete&expect=lost", 400},
			{"order/run?id=open", pageToken, "Delete&expect=failed", 412},
			{"order/run?id=done", pageToken, "Cancel&expect=any", 412},
			{"other/run?id=open", pageToken, "Delete", 404},
			{"order/run?id=other", "", "", 404},
			{"order/run", "", "", 400},
			{"order/run?id=open&after=-1", "", "", 400},
			{"order/run?id=open&after=9223372036854775807", "", "", 200},
			{"order?status=lost", "", "", 400},
			{"order?status=running&limit=1001", "", "", 400},
			{"other?status=running", "", "", 404},
		} {
			s.fetch(t, "/workflows/"+r.path, r.token, r.operation, r.status)
		}
		if run, err := s.orders.Status(t.Context(), "open"); err != nil || run.Status != workflow.Waiting {
			t.Errorf("a refused request has changed the run: %+v, %v", run, err)
		}
	})
}

// fillLedger stores 30 events, 25 reminders and 25 delayed messages.
func fillLedger(t *testing.T, s shop, id string) {
	for i := range 30 {
		_, err := book(t.Context(), s.ledgers, id, booked{map[int]int64{29: bigInt}[i], markup + strings.Repeat("é", map[int]int{27: 200_000}[i])})
		succeed(t, err)
	}
	for i := range 25 {
		_, err := remind(t.Context(), s.ledgers, id, fmt.Sprintf("fee %02d %s", i, markup))
		succeed(t, err, book.SendAt(t.Context(), s.ledgers, id, time.Now().Add(2*month), booked{int64(i), markup + "\u202e"}))
	}
}

func TestStoredEntity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newShops(t, 2, new(atomic.Bool))
		s := c.App(1)
		fillLedger(t, s, "a")
		fillLedger(t, s, "deleted")
		_, err := erase(t.Context(), s.ledgers, "deleted", entity.None{})
		_, large := book(t.Context(), s.ledgers, "large", booked{Note: strings.Repeat("é", 200_000)})
		succeed(t, err, large, book.SendAt(t.Context(), s.ledgers, "expected", time.Now().Add(month), booked{}))
		time.Sleep(10 * time.Minute) // they are passivated

		s.fetch(t, "/entity?type=ledger&id=a", "", "", http.StatusUnauthorized)
		s.fetch(t, "/entity?type=ledger", pageToken, "", http.StatusBadRequest)
		get := func(id string) adminjson.StoredEntity {
			return fetchJSON[adminjson.StoredEntity](t, s, "/entity?type=ledger&id="+id, pageToken)
		}
		a := get("a")
		if len(a.Events) != 20 || len(a.Reminders) != 20 || len(a.Messages) != 20 || !a.MoreReminders || !a.MoreMessages || a.StateSeq != 30 {
			t.Fatalf("%+v", a)
		}
		wantTexts(t, a.State.Text, fmt.Sprint(`"Total":`, bigInt)) // from an event after the snapshot
		wantTexts(t, a.Messages[3].Method+a.Messages[3].Argument.Text, `book{"Amount":3,`)
		if e := a.Events[2]; a.Events[0].Seq != 30 || e.Seq != 28 || !e.Data.Truncated || len(e.Data.Text) > 2<<10 {
			t.Errorf("event %d has %d bytes", e.Seq, len(e.Data.Text))
		}
		if state := get("large").State; !state.Truncated || len(state.Text) > 64<<10 {
			t.Errorf("the state has %d bytes", len(state.Text))
		}
		if d := get("deleted"); !d.Deleted || d.State != nil || len(d.Events)+len(d.Reminders) > 0 {
			t.Errorf("deleted: %+v", d)
		}
		if u := get("unused"); u.Seq != 0 || u.State != nil || len(u.Events)+len(u.Reminders)+len(u.Messages) > 0 {
			t.Errorf("unused: %+v", u)
		}
		for id, want := range map[string]string{"unused": "nothing is stored or active", "a": "is idle", "expected": "is idle"} {
			wantTexts(t, s.fetch(t, "/why?type=ledger&id="+id, "", "", http.StatusOK), want)
		}
		if n := activeEntities(c, "ledger"); n > 0 || get("unused").Seq != 0 {
			t.Errorf("reading has activated %d entities, or created one", n)
		}
	})
}
