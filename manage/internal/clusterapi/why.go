package clusterapi

import (
	"net/http"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// whyJSON reports what one node waits for.
type whyJSON struct {
	SelfNode string         `json:"selfNode"`
	Status   string         `json:"status,omitempty"` // of this node; absent while it is not a member
	At       string         `json:"at"`               // when that was so, RFC 3339, on this node's clock
	Waits    []display.Wait `json:"waits"`            // empty: all is well
}

// whyJSONOf converts what a node waits for to its JSON form.
func whyJSONOf(n display.Namer, w troupe.Why) whyJSON {
	uri := display.URIOf(n)
	doc := whyJSON{SelfNode: uri(w.Self.Address), At: display.Stamp(w.At)}
	if w.Status != 0 {
		doc.Status = w.Status.String()
	}
	doc.Waits = display.WaitsOf(n, w.Waits)
	return doc
}

// Why answers with what this node waits for, as JSON or as text.
func (a *API) Why(w http.ResponseWriter, r *http.Request) {
	why := report.Why(a.Node.Why(), a.Types.Regions(), a.Full)
	to := web.AudienceOf(r)
	for i, one := range why.Waits {
		why.Waits[i].Why = to.Why(one.About.Group, one.Why)
	}
	var lost []troupe.Wait // apart from the waits, because scripts take an empty list for the end of a failover
	if a.Reports != nil {
		lost = a.Reports.Losses()
	}
	if web.PrefersText(r.Header.Get("Accept")) {
		parts := []string{why.String()}
		for _, one := range lost {
			parts = append(parts, one.Text(why.At))
		}
		web.WriteText(w, http.StatusOK, strings.Join(parts, "\n"))
		return
	}
	web.WriteJSON(w, http.StatusOK, struct {
		whyJSON
		Lost []display.Wait `json:"lost,omitempty"`
	}{whyJSONOf(a.Node, why), display.WaitsOf(a.Node, lost)})
}
