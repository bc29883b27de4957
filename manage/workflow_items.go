package manage

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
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
		doc.Items = append(doc.Items, listedItem{item, v.excerpt(item.Value, shortExcerpt)})
	}
	return doc
}

func (wr workflowRoutes) showItems(r *http.Request) (any, error) {
	q := r.URL.Query()
	after, limit, err := pageOf(q)
	if err != nil {
		return nil, err
	}
	m, err := wr.find(r, true)
	if err != nil {
		return nil, err
	}
	sweeps, err := m.Sweeps(r.Context(), q.Get("id"))
	view, docs := runView{payloads: hasToken(r), after: after, limit: limit}, []listedSweep{}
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

func (wr workflowRoutes) changeItems(r *http.Request) (any, error) {
	change, text := (*workflow.Manager).RetryItems, "Items to be retried: "
	if operation := strings.ToLower(r.PostForm.Get("operation")); operation == "skip" {
		change, text = (*workflow.Manager).SkipItems, "Items to be skipped: "
	} else if operation != "retry" {
		return nil, notSupported("Retry or Skip")
	}
	numbers, err := parseItems(strings.Join(r.PostForm["items"], ","))
	if err != nil {
		return nil, badRequest("%w", err)
	}
	m, err := wr.find(r, false)
	if err != nil {
		return nil, err
	}
	count, err := change(m, r.Context(), r.URL.Query().Get("id"), r.PostForm.Get("sweep"), numbers...)
	return map[string]any{"message": fmt.Sprint(text, count), "items": count}, noteUncertain(err)
}
