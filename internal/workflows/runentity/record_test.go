//go:build full || acceptance

package runentity

import "testing"

func TestLocalReportIsTakenOnceByItsOwnCall(t *testing.T) {
	var reports LocalReports
	timedOut := reports.Offer(Report{Known: 1})
	current := reports.Offer(Report{Known: 2})
	for _, c := range []struct {
		call   string
		number uint64
		want   *LocalReport
	}{{"late", timedOut.Number, nil}, {"current", current.Number, current}, {"repeated", current.Number, nil}} {
		if got := reports.take(c.number); got != c.want {
			t.Errorf("the %s call got %+v, want %+v", c.call, got, c.want)
		}
	}
}
