//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// checkStatement waits until an account's statement has each event of its journal once.
func (b *bank) checkStatement(id string) {
	var got, want summary
	client := http.Client{Timeout: time.Second}
	for began := time.Now(); time.Since(began) < time.Minute && !b.t.Failed(); time.Sleep(50 * time.Millisecond) {
		var page statement
		url := fmt.Sprintf("http://%s/accounts/%s/statement?after=%d", b.nodes[0].http, id, got.Seq)
		r, _ := http.NewRequestWithContext(b.t.Context(), http.MethodGet, url, http.NoBody)
		if resp, err := client.Do(r); err == nil {
			_ = json.NewDecoder(resp.Body).Decode(&page) // retried
			resp.Body.Close()
		}
		for _, e := range page.Entries {
			if got.Seq, got.Balance = got.Seq+1, got.Balance+e.Amount; e.Seq != got.Seq || e.Balance != got.Balance {
				b.t.Fatalf("statement of %s has %+v, want %+v", id, e, got)
			}
		}
		if want, _ = b.request(-1, http.MethodGet, id, "", ""); got.Seq == want.Seq && got.Balance == want.Balance {
			return
		}
	}
	b.t.Errorf("statement of %s ends at %+v, the account at %+v", id, got, want)
}
