//go:build full || acceptance

package e2e

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
)

func TestManagementRoutes(t *testing.T) {
	const token = "0123456789abcdef"
	inBubble(t, func(a *app) {
		a.on = func(c entity.Ctx, text string) error {
			if text != "set" {
				return entity.Error("closed")
			}
			a.add.Remind(c, "a b", deliver.Every(time.Hour), "ring")
			a.add.Remind(c, "c", deliver.After(time.Hour), "ring")
			return nil
		}
		a.start(1)
		a.send("a", "x")
		handler, err := manage.Handler(a.Node(0), manage.Options{Token: token, OpenReads: true})
		a.is(err, nil)
		for _, tt := range []struct{ request, token, want string }{
			{"GET /inbox ", "", `^200.*"pending":0,"deadLetters":1`},
			{"GET /why ", "", `^200.*/dead-letters`},
			{"GET /dead-letters ", "", `^200.*"id":2.*"error":"closed"}],"next":2`},
			{"GET /dead-letters/2 ", token, `^200.*"data":`},
			{"GET /dead-letters ", "wrong", `^401`},
			{"GET /dead-letters/1 ", "", `^404`},
			{"GET /dead-letters?limit=0 ", "", `^400`},
			{"PUT /dead-letters/2 operation=Discard", "", `^401`},
			{"PUT /dead-letters/2 operation=Edit", token, `^400`},
			{"PUT /dead-letters/2 operation=Retry", token, `^200`},
			{"PUT /dead-letters/2 operation=Retry", token, `^404`},
			{"PUT /dead-letters/4 operation=Discard", token, `^200`},
			{"GET /dead-letters ", "", `^200 {"deadLetters":\[]}`},
			{"GET /reminders?type=notes&id=r/1&limit=1 ", "", `^200 {"reminders":\[{"name":"a b","method":"add","due":"[^"]*","repeat":"every 1h0m0s"}],"next":"a b"}`},
			{"GET /reminders?type=notes&id=r/1&after=a+b ", "", `^200 {"reminders":\[{"name":"c",`},
			{"GET /reminders?type=notes ", "", `^400`},
			{"GET /reminders?type=notes&id=r/1&after=%00 ", "", `^400`},
			{"DELETE /reminders?type=notes&id=r/1&name=c ", "", `^401`},
			{"DELETE /reminders?type=notes&id=r/1&name= ", token, `^400`},
			{"DELETE /reminders?type=notes&id=r/1&name=c ", token, `^200`},
			{"DELETE /reminders?type=notes&id=r/1&name=c ", token, `^404`},
		} {
			if strings.Contains(tt.request, "/reminders") && a.stored() == 0 {
				a.send("r/1", "set")
			}
			time.Sleep(2 * time.Second)
			parts, w := strings.Split(tt.request, " "), httptest.NewRecorder()
			r := httptest.NewRequestWithContext(a.t.Context(), parts[0], parts[1], strings.NewReader(parts[2]))
			if r.Header.Set("Content-Type", "application/x-www-form-urlencoded"); tt.token != "" {
				r.Header.Set("Authorization", "Bearer "+tt.token)
			}
			handler.ServeHTTP(w, r)
			if got := fmt.Sprint(w.Code, w.Body); !regexp.MustCompile(tt.want).MatchString(got) {
				a.t.Errorf("%s: got %s, want %s", tt.request, got, tt.want)
			}
		}
	})
}
