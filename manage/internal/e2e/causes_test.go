//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestACauseFollowsTheIdentityOfItsError(t *testing.T) {
	names, amounts := []string{"Ann Lee", "bob", "Çelik & Co"}, []string{"9", "12.50", "1,250.00"}
	uuids := []string{"9f3c77ab-1234-4cde-8f00-0a1b2c3d4e5f", "12345678-abcd-4111-a222-333344445555", "abcdefab-0c0c-4d4d-9999-abcdefabcdef"}
	errAddress, errBank := errors.New("invalid address"), errors.New("bank error")
	byCause := map[string]func(i int) error{
		"card declined":            func(i int) error { return fmt.Errorf("charge %s %s EUR: %w", names[i], amounts[i], errDeclined) },
		"invalid address":          func(i int) error { return fmt.Errorf("%s: %w", uuids[i], fmt.Errorf("%w: %s", errAddress, names[i])) },
		"bank error (2001)":        func(i int) error { return fmt.Errorf("%w: code 2001 for %s", errBank, names[i]) },
		"bank error (3000)":        func(i int) error { return fmt.Errorf("%s got status 3000: %w", names[i], errBank) },
		"bank error (stolen_card)": func(int) error { return fmt.Errorf("%w: stolen_card", errBank) },
		"no route":                 func(i int) error { return &url.Error{Op: "Get", URL: names[i], Err: errors.New("no route")} },
		"* EUR is over the limit":  func(i int) error { return fmt.Errorf("%s EUR is over the limit", amounts[i]) },
		`shop "*" lacks key *`:     func(i int) error { return fmt.Errorf("shop %q lacks key %s", names[i], uuids[i]) },
		"no mandate for *":         func(i int) error { return errors.New("no mandate for " + []string{"Ann Lee", "Bob", "Éva O'Neil"}[i]) },
		"temporary failure: busy":  func(int) error { return fmt.Errorf("%w: busy", entity.ErrTemporary) },
	}
	type refund struct {
		Cause  string
		Number int
		InStep bool
	}
	withParcels(t, func(s *parcels) {
		refunds := workflow.New("refund", func(w workflow.Ctx, r refund) (int, error) {
			if !r.InStep {
				return 0, byCause[r.Cause](r.Number)
			}
			_, err := workflow.Step(w, "pay-"+uuids[r.Number], func(context.Context) (int, error) { return 0, byCause[r.Cause](r.Number) }, entity.Attempts(1))
			return 0, fmt.Errorf("refund %s: %w", names[r.Number], err)
		})
		ctx := s.App(0).ctx
		for i := range 3 {
			_, err := refunds.Join(s.Node(i), entity.Sharding{Shards: 2})
			succeed(s.t, err)
		}
		for cause := range byCause {
			for i := range 6 {
				succeed(s.t, refunds.From(ctx).Start(ctx, fmt.Sprint("run ", i, cause), refund{cause, i % 3, i < 3}))
			}
		}
		time.Sleep(time.Second)
		for cause := range byCause {
			s.want("/failures", `"refund",("step":"pay-\*",)?`+regexp.QuoteMeta(fmt.Sprintf(`"cause":%q`, cause))+`[^}]*"runs":3`, 2)
			s.want("/workflows/refund/runs?cause="+url.QueryEscape(cause), `"id"`, 6)
		}
	})
}

func TestAnOpenOverviewReadsOnlyNewFailures(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.start("release", 1, parcel{Step: "label", Error: "no template"})
		s.start("declined", 500, parcel{Step: "charge", Error: string(errDeclined)})
		countAfter := func(d time.Duration, pattern string, times int) {
			s.t.Helper()
			time.Sleep(d)
			s.db.lists.Store(0)
			s.want("/failures", pattern, times)
		}
		countAfter(0, `"runs":500`, 1)
		s.start("later", 2, parcel{Step: "charge", Error: string(errDeclined)})
		countAfter(10*time.Second, `"runs":502`, 1)
		if pages := s.db.lists.Load(); pages != 1 {
			s.t.Errorf("two more failures have cost %d pages of markers", pages)
		}
		s.fixed.Store(true)
		s.send("Bearer "+pageToken, "PUT", "/workflows/ship/run?id=release-0", "operation=Restart")
		countAfter(10*time.Second, "no template", 0)
		ctx := s.App(1).ctx
		succeed(s.t, s.ship.From(ctx).Delete(ctx, "declined-7"))
		countAfter(time.Minute, `"runs":501`, 1)
	})
}

func TestWhyNamesALostMember(t *testing.T) {
	withParcels(t, func(s *parcels) {
		s.Kill(2)
		time.Sleep(time.Minute)
		s.want("/why", `"waits":\[\],"lost":\[\{"what":"lost member"`, 1)
	})
}

func TestAHangingRunWithAnUnusualIDIsLinked(t *testing.T) {
	withParcels(t, func(s *parcels) {
		const id = `Acme "Ltd" a/b&c: 7`
		s.hangs.Store(true)
		s.start(id, 1, parcel{Merchant: id, Booking: time.Second})
		s.start("waiting", 9, parcel{Merchant: id, Booking: time.Second})
		time.Sleep(3 * time.Minute)
		escaped := regexp.QuoteMeta(url.QueryEscape(id))
		s.want(overviewPath, `"queryId":"`+escaped+`-0","held":6.*"queryKey":"`+escaped+`"`, 1)
		s.want("/workflows/ship/runs?prefix=Acme+%22", `"id"`, 1)
	})
}

func TestEveryChangeRefusesTheReadToken(t *testing.T) {
	const paths = `/cluster /cluster/members /cluster/members/x /cluster/shards/merchant/1 /projections/x /entity /entity/state /call /call/as
		/indexes /limits /tasks /attempts /reminders /inbox /dead-letters /dead-letters/1 /workflows/ship/run /workflows/ship/items`
	withParcels(t, func(s *parcels) {
		for path := range strings.FieldsSeq(paths) {
			statuses := map[int]int{}
			for _, method := range []string{"PUT", "POST", "PATCH", "DELETE"} {
				statuses[s.send("bearer  "+readToken, method, path, "").Code]++
			}
			if refused := statuses[http.StatusForbidden]; refused == 0 || refused+statuses[http.StatusMethodNotAllowed] != 4 {
				s.t.Errorf("%s with the read token: %v", path, statuses)
			}
		}
	})
}
