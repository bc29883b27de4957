package deliver_test

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
)

func TestManagementRoutes(t *testing.T) {
	const token = "0123456789abcdef"
	inBubble(t, func(a *app) {
		a.on = func(entity.Ctx, string) error { return entity.Error("closed") }
		a.start(1)
		a.send("a", "x")
		handler, err := manage.Handler(a.Node(0), manage.Options{Token: token})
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
		} {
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
