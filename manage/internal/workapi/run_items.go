package workapi

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/workflow"
)

// A listedSweep is an element of the response to GET /workflows/{name}/items.
type listedSweep struct {
	workflow.SweepInfo
	Items []listedItem `json:"items"`
	Next  int          `json:"next,omitempty"` // the value of ?after= for the next page
}

type listedItem struct {
	workflow.FailedItem
	Excerpt *adminjson.Excerpt `json:"value,omitempty"`
}

// sweep returns the counts, and if items is set a page of the failures.
func (v runView) sweep(s workflow.SweepInfo, items bool) listedSweep {
	doc := listedSweep{SweepInfo: s, Items: []listedItem{}}
	rest := slices.DeleteFunc(s.Failures, func(i workflow.FailedItem) bool { return !items || int64(i.Number) <= v.after })
	if len(rest) > v.limit {
		rest, doc.Next = rest[:v.limit], rest[v.limit-1].Number
	}
	for _, item := range rest {
		doc.Items = append(doc.Items, listedItem{item, v.excerpt(item.Value, display.ShortExcerpt)})
	}
	return doc
}

// Items returns the counts of a run's sweeps, and a page of the failed items of ?sweep=.
func (wr Runs) Items(r *http.Request) (any, error) {
	q := r.URL.Query()
	after, limit, err := web.PageOf(q)
	if err != nil {
		return nil, err
	}
	m, err := wr.find(r, true)
	if err != nil {
		return nil, err
	}
	sweeps, err := m.Sweeps(r.Context(), q.Get("id"))
	view, docs := runView{payloads: web.AudienceOf(r).HasToken, after: after, limit: limit}, []listedSweep{}
	for _, s := range sweeps {
		docs = append(docs, view.sweep(s, s.Name == q.Get("sweep")))
	}
	return map[string]any{"sweeps": docs}, err
}

// parseItems returns nil for all items. An empty list is an error, so that a script's empty selection skips nothing.
func parseItems(text string) (numbers []int, _ error) {
	if strings.EqualFold(strings.TrimSpace(text), "all") {
		return nil, nil
	}
	for field := range strings.SplitSeq(text, ",") {
		number, err := strconv.Atoi(strings.TrimSpace(field))
		if err != nil || number < 1 {
			return nil, fmt.Errorf(`items must be "all" or the items' numbers with commas between them; %.40q is no such number`, field)
		}
		numbers = append(numbers, number)
	}
	return numbers, nil
}

// ChangeItems retries or skips failed items of a sweep.
func (wr Runs) ChangeItems(r *http.Request) (any, error) {
	change, text := (*workflow.Manager).RetryItems, "Items to be retried: "
	if operation := strings.ToLower(r.PostForm.Get("operation")); operation == "skip" {
		change, text = (*workflow.Manager).SkipItems, "Items to be skipped: "
	} else if operation != "retry" {
		return nil, web.NotSupported("Retry or Skip")
	}
	numbers, err := parseItems(strings.Join(r.PostForm["items"], ","))
	if err != nil {
		return nil, web.BadRequest("%w", err)
	}
	m, err := wr.find(r, false)
	if err != nil {
		return nil, err
	}
	count, err := change(m, r.Context(), r.URL.Query().Get("id"), r.PostForm.Get("sweep"), numbers...)
	return map[string]any{"message": fmt.Sprint(text, count), "items": count}, web.NoteUncertain(err)
}
