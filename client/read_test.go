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
	"github.com/troupe-go/troupe/internal/testing/tier"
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

// A scriptLine is written so many times, at a second of the run.
type scriptLine struct {
	Second, Times int
	Text          []byte
}

// script has a step for each list of lines.
var script = workflow.New("script", func(w workflow.Ctx, steps [][]scriptLine) (int, error) {
	began := workflow.Now(w, "began")
	_, err := workflow.Each(w, "p", steps, len(steps), func(w workflow.Ctx, all []scriptLine) (int, error) {
		return workflow.Step(w, "s", func(ctx context.Context) (_ int, err error) {
			for _, line := range all {
				time.Sleep(time.Until(began.Add(time.Duration(line.Second) * time.Second)))
				for range max(line.Times, 1) {
					err = errors.Join(err, lines.Write(ctx, string(line.Text)))
				}
			}
			return 0, err
		})
	})
	return 0, err
})

func TestCharactersThatAreSplitBetweenChunksArriveWhole(t *testing.T) {
	onSite(t, 1, func(s *site) {
		texts := []string{"a😀é€b", "日本😀\xf0"}
		steps := make([][]scriptLine, len(texts))
		for i, text := range texts {
			for at := range len(text) {
				steps[i] = append(steps[i], scriptLine{Second: 2*at + i, Text: []byte{text[at]}})
			}
		}
		s.must(s.cluster.App(0).scripts.Start(s.ctx, "a", steps))
		for _, perConnection := range []int{1000, 1, 3} {
			joined, cursor := map[string]string{}, int64(0)
			for count := perConnection; count == perConnection; {
				count = 0
				for c, err := range client.Read[string](s.within(time.Hour), s.c, "/scripts/a", cursor) {
					s.must(err)
					joined[c.Step], cursor, count = joined[c.Step]+c.Value, c.Cursor, count+1
					if count == perConnection {
						break
					}
				}
			}
			if joined["p/0/s"] != texts[0] || strings.TrimSuffix(joined["p/1/s"], "\uFFFD") != "日本😀" {
				t.Errorf("with %d chunks for each connection, the texts are %q", perConnection, joined)
			}
			if perConnection == 1000 && !strings.HasSuffix(joined["p/1/s"], "\uFFFD") {
				t.Errorf("the bytes at the end are missing from %q", joined["p/1/s"])
			}
		}
	})
}

func TestReadReportsDroppedChunksAndFindsTheOldest(t *testing.T) {
	tier.Need(t, tier.Full)
	onSite(t, 1, func(s *site) {
		filler := []byte(strings.Repeat("x", 250_000))
		scripts := s.cluster.App(0).scripts
		s.must(scripts.Start(s.ctx, "a", [][]scriptLine{{{Text: []byte("first")}}, {{1, 140, filler}}, {{30, 140, filler}}}))
		_, err := scripts.Result(s.within(time.Hour), "a")
		s.must(err)
		_, _, err = s.listen("/scripts/a", 0)
		s.wantError(err, client.ErrGap)
		step := ""
		for c, err := range client.Read[string](s.within(time.Hour), s.c, "/scripts/a", client.Oldest) {
			s.must(err)
			step = c.Step
			break
		}
		if step != "p/1/s" {
			t.Errorf("the oldest chunk is of step %q", step)
		}
	})
}
