package manage

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/entity"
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
	Excerpt *Excerpt `json:"value,omitempty"`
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

func (wr workflowRoutes) showItems(w http.ResponseWriter, r *http.Request) {
	q, payloads := r.URL.Query(), r.Header.Get("Authorization") != ""
	if payloads && !wr.guard.admitsToData(w, r) {
		return
	}
	after, limit, ok := pageOf(w, q)
	if !ok {
		return
	}
	m := wr.find(w, r, true)
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	sweeps, err := m.Sweeps(ctx, q.Get("id"))
	if err != nil {
		writeWorkflowError(w, err)
		return
	}
	view, docs := runView{payloads: payloads, after: after, limit: limit}, []listedSweep{}
	for _, s := range sweeps {
		docs = append(docs, view.sweep(s, s.Name == q.Get("sweep")))
	}
	writeJSON(w, http.StatusOK, map[string]any{"sweeps": docs})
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

func (wr workflowRoutes) changeItems(w http.ResponseWriter, r *http.Request) {
	form, ok := readForm(w, r)
	if !ok {
		return
	}
	change, text := (*workflow.Manager).RetryItems, "Items to be retried: "
	if operation := strings.ToLower(form("operation")); operation == "skip" {
		change, text = (*workflow.Manager).SkipItems, "Items to be skipped: "
	} else if operation != "retry" {
		notSupported(w, "Retry or Skip")
		return
	}
	numbers, err := parseItems(strings.Join(r.PostForm["items"], ","))
	if err != nil {
		writeMessage(w, http.StatusBadRequest, err.Error())
		return
	}
	m := wr.find(w, r, false)
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	switch count, err := change(m, ctx, r.URL.Query().Get("id"), form("sweep"), numbers...); {
	case err == nil:
		writeJSON(w, http.StatusOK, map[string]any{"message": fmt.Sprint(text, count), "items": count})
	case workflowErrorStatus(err) == http.StatusServiceUnavailable && entity.OutcomeOf(err) == entity.Unknown:
		writeMessage(w, http.StatusServiceUnavailable, "The request may still take effect: "+err.Error())
	default:
		writeWorkflowError(w, err)
	}
}
