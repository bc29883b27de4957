package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	lines = entity.NewStream[string]("lines")
	// speech writes a word each second. Its first attempt fails after one.
	speech = workflow.New("speech", func(w workflow.Ctx, text string) (int, error) {
		return workflow.Step(w, "speak", func(ctx context.Context) (int, error) {
			for word := range strings.SplitSeq(text, " ") {
				time.Sleep(time.Second)
				if err := lines.Write(ctx, word); err != nil || entity.TaskAttempt(ctx) == 1 {
					return 0, errors.Join(err, errors.New("interrupted"))
				}
			}
			return 0, nil
		})
	})
)

func (s *site) speak(text string) {
	s.must(s.cluster.App(0).speeches.Start(s.ctx, "a", text))
}

func (s *site) listen(path string, after int64) (heard string, last int64, _ error) {
	for c, err := range client.Read[string](s.within(time.Hour), s.c, path, after) {
		if err != nil {
			return heard, last, err
		}
		if c.Reset {
			c.Value = "(reset)"
		}
		heard, last = fmt.Sprintf("%s%s:%s ", heard, c.Step, c.Value), c.Cursor
	}
	return heard, last, nil
}

func TestReadResumesAfterItsLastChunk(t *testing.T) {
	brief := func(w http.ResponseWriter, r *http.Request, api http.Handler) {
		ctx, cancel := context.WithTimeout(r.Context(), 1500*time.Millisecond)
		defer cancel()
		api.ServeHTTP(w, r.WithContext(ctx))
	}
	onSite(t, 2, func(s *site) {
		_, _, err := s.listen("/speeches/a", 0)
		s.wantError(err, client.ErrNotFound)
		s.speak("a b b c d e")
		s.inject(brief, loseRequest, brief, brief)
		heard, last, err := s.listen("/speeches/a", 0)
		if want := "speak:a speak:(reset) speak:a speak:b speak:b speak:c speak:d speak:e "; heard != want || err != nil {
			t.Errorf("heard %q, %v; want %q", heard, err, want)
		}

		s.must(s.cluster.App(0).speeches.Delete(s.ctx, "a"))
		s.speak("z")
		heard, _, err = s.listen("/speeches/a", last)
		s.wantError(err, client.ErrNotFound)
		if heard != "" {
			t.Errorf("with the cursor of a deleted run: heard %q, want nothing", heard)
		}
		heard, _, err = s.listen("/speeches/a", 0)
		if want := "speak:z speak:(reset) speak:z "; heard != want || err != nil {
			t.Errorf("the new run: %q, %v; want %q", heard, err, want)
		}
		if _, _, err := s.listen("/accounts/a", 0); !strings.Contains(fmt.Sprint(err), "use Watch") {
			t.Errorf("reading a view: %v", err)
		}
	})
}

func TestAnOpenReadDoesNotFollowItsIDToAnotherRun(t *testing.T) {
	onSite(t, 2, func(s *site) {
		s.speak("a b c d e")
		replaced := false
		for c, err := range client.Read[string](s.within(time.Hour), s.c, "/speeches/a", 0) {
			switch {
			case err != nil:
				s.wantError(err, client.ErrNotFound)
			case c.Value == "z":
				t.Error("read a chunk of the new run")
			case c.Value == "b":
				s.must(s.cluster.App(0).speeches.Delete(s.ctx, "a"))
				s.speak("z")
				replaced = true
			}
		}
		_, err := s.cluster.App(0).speeches.Result(s.ctx, "a")
		s.must(err)
		if !replaced {
			t.Error("the read ended before the deletion")
		}
	})
}

func TestTheEventsOfAStream(t *testing.T) {
	onSite(t, 1, func(s *site) {
		s.speak("x\n\nevent:end")
		request, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://api/v1/speeches/a", nil)
		s.must(err)
		request.Header.Set("Authorization", "Bearer ann")
		asked := time.Now()
		response, err := s.http.Do(request)
		s.must(err)
		defer response.Body.Close()
		if time.Since(asked) > 500*time.Millisecond {
			t.Error("the header has waited for the first chunk")
		}
		body, err := io.ReadAll(response.Body)
		s.must(err)
		got := strings.ReplaceAll(regexp.MustCompile(`id: \d+`).ReplaceAllString(string(body), "id"), "\n", "|")
		const chunk = `id|data: "x\n\nevent:end"||`
		if want := `retry: 1000||event: step|data: "speak"||` + chunk + `id|event: reset|data: "speak"||` + chunk + `event: end|data: {}||`; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}
